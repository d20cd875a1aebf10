//! Tests that the importer reports servers that do not listen where their Service sends connections.

use super::*;

#[test]
fn store_that_listens_on_the_wrong_port_or_only_on_loopback_is_reported() {
    let with = |args: &str| shop(&[("image: postgres,", &format!("image: postgres, args: [{args}],"))], &[]);
    let reasons = |args: &str| format!("{:?}", mistakes(&with(args)));
    assert_mistake(&with("-p, '5433'"), "5433", "does not listen on port 5432");
    assert_mistake(&with("-c, listen_addresses=localhost"), "localhost", "only on the loopback address");
    assert!(!reasons("-p, '5432'").contains("refused"));
    assert!(!reasons("-c, 'listen_addresses=localhost,10.0.0.1'").contains("refused"));
}

#[test]
fn nginx_that_does_not_listen_on_the_target_port_is_reported() {
    let with = |file: &str, listen: &str| {
        let mount = "volumeMounts: [{ name: c, mountPath: /etc/nginx/conf.d }]";
        let api = deployment("api", "", "volumes: [{ name: c, configMap: { name: c } }]", mount);
        let site = object("v1", "ConfigMap", "c", &format!("data: {{ {file}: 'server {{ {listen} return 200; }}' }}"));
        [api.replace("example/api:1", "nginx"), load_balancer(), site].join("\n---\n")
    };
    assert!(format!("{:?}", mistakes(&with("default.conf", "listen 3000;"))).contains("does not listen on port 80"));
    for listen in ["listen 3000; listen [::]:80;", "listen ${PORT};", ""] {
        assert!(!format!("{:?}", mistakes(&with("default.conf", listen))).contains("refused"), "{listen}");
    }
}

#[test]
fn http_call_to_a_udp_only_service_is_reported() {
    let udp = shop(&[("targetPort: 8080 }", "targetPort: 8080, protocol: UDP }")], &[]);
    assert_mistake(&udp, "protocol: UDP", "forwards only UDP");
    assert!(!format!("{:?}", mistakes(&udp.replace("http://api", "udp://api"))).contains("only UDP"));
}
