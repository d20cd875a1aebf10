//! Tests that a review passes a changed address only if the files confirm it.

use crate::support::repository::web;
use crate::support::scratch::Scratch;

const REVIEW: &str = "review --base main . --fail-on-inconclusive";

#[track_caller]
fn assert_inconclusive(scratch: &Scratch, part: &str) {
    let review = scratch.json(4, REVIEW);
    assert!(review["verdict"] == "inconclusive" && review.to_string().contains(part), "{review:#}");
}

#[test]
fn losing_the_address_of_a_dependency_is_not_a_pass() {
    if crate::support::skip_long("reviews") {
        return;
    }

    let service = "---\napiVersion: v1\nkind: Service\nmetadata: {name: web}\n\
                   spec: {selector: {app: web}, ports: [{port: 8080}]}\n";
    let variable = "          env: [{name: PRICING_URL, value: 'http://pricing:8080'}]\n";
    let pricing = (web(3) + service).replace("web", "pricing");
    for edited in [String::new(), variable.replace("pricing:8080", "localhost:9090")] {
        let scratch = Scratch::repository(&[("web.yaml", &(web(3) + variable + service)), ("pricing.yaml", &pricing)]);
        scratch.write("web.yaml", &(web(3) + &edited + service));
        assert_inconclusive(&scratch, "web no longer has the address of pricing");
    }
    let database = "          env: [{name: DB_URL, value: 'postgres://db.prod.example.com:5432/shop'}]\n";
    let scratch = Scratch::repository(&[("web.yaml", &(web(3) + database + service))]);
    scratch.replace("web.yaml", "db.prod.example.com", "localhost");
    assert_inconclusive(&scratch, "web no longer has the address of");
}

/// A Deployment and its Service. `addresses` such as `TAX=tax` become variables such as `TAX_URL=http://tax:8080`.
fn workload(name: &str, addresses: &str) -> String {
    let variable = |(key, host)| format!("{{name: {key}_URL, value: 'http://{host}:8080'}}");
    let variables = Vec::from_iter(addresses.split(' ').filter_map(|own| own.split_once('=')).map(variable));
    let service = "kind: Service\nmetadata: {name: web}\nspec: {selector: {app: web}, ports: [{port: 8080}]}\n";
    format!("{}          env: [{}]\n---\napiVersion: v1\n{service}", web(3), variables.join(", ")).replace("web", name)
}

#[test]
fn an_address_that_points_to_another_service_is_lost() {
    if crate::support::skip_long("reviews") {
        return;
    }

    let others = [workload("orders", "STOCK=stock"), workload("stock", "")].join("---\n");
    let scratch = Scratch::repository(&[("web.yaml", &workload("web", "ORDERS=orders")), ("others.yaml", &others)]);
    scratch.write("web.yaml", &workload("web", "ORDERS=stock"));
    assert_inconclusive(&scratch, "web does not use this setting to reach orders");
}

#[test]
fn an_address_whose_call_remains_can_still_be_broken() {
    if crate::support::skip_long("reviews") {
        return;
    }

    let others = ["cart", "orders", "stock"].map(|name| workload(name, "")).join("---\n");
    let old = workload("web", "CART=cart ORDERS=orders")
        .replace("          env:", "          args: ['--stock-addr=stock:8080']\n          env:");
    let swapped = old.replace("//cart", "//old").replace("//orders", "//cart").replace("//old", "//orders");
    for (new, reason) in [
        (swapped, Some("does not use this setting to reach cart")),
        (old.replace("--stock-addr", "--stok-addr"), Some("does not use this setting to reach stock")),
        (old.replace("http://cart", "https://cart"), Some("cart answers on the scheme and port")),
        (old.replace("=stock:8080", "=stock"), Some("stock answers on the scheme and port")),
        (old.replace("-addr=", "-addr', '"), None),
    ] {
        let scratch = Scratch::repository(&[("web.yaml", &old), ("others.yaml", &others)]);
        scratch.write("web.yaml", &new);
        let review = scratch.json(if reason.is_some() { 4 } else { 0 }, REVIEW);
        assert!(reason.is_none_or(|reason| review["changes"].to_string().contains(reason)), "{review:#}");
    }
}

#[test]
fn a_new_namespace_or_domain_in_an_address_needs_confirmation() {
    for (namespace, host, code) in [
        ("shop", "stock.shop.svc.cluster.local", 0),
        ("shop", "stock.shop", 0),
        ("shop", "stock.shop.svc.cluster.locl", 4),
        ("''", "stock.staging.svc.cluster.local", 4),
    ] {
        let files = |host: &str| {
            let text = [workload("web", &format!("STOCK={host}")), workload("stock", "")].join("---\n");
            text.replace("metadata: {name:", &format!("metadata: {{namespace: {namespace}, name:"))
                .replace("\nmetadata:\n", &format!("\nmetadata:\n  namespace: {namespace}\n"))
        };
        let scratch = Scratch::repository(&[("shop.yaml", &files("stock"))]);
        scratch.write("shop.yaml", &files(host));
        let review = scratch.json(code, REVIEW);
        assert_eq!(
            review["changes"][0]["reason"].to_string().contains("namespace and domain"),
            code == 4,
            "{review:#}"
        );
    }
}

#[test]
fn accepting_a_new_dependency_does_not_excuse_a_lost_address() {
    if crate::support::skip_long("reviews") {
        return;
    }

    let others = [workload("tax", ""), workload("pricing", "")].join("---\n");
    for addresses in ["TAX=tax", "PRICING=localhost TAX=tax"] {
        let scratch =
            Scratch::repository(&[("web.yaml", &workload("web", "PRICING=pricing")), ("others.yaml", &others)]);
        scratch.write("web.yaml", &workload("web", addresses));
        let review = scratch.json(4, REVIEW);
        let new_call = &review["changes"][review["findings"][0]["changes"][0].as_u64().unwrap() as usize];
        assert!(new_call["field"].to_string().contains("TAX_URL"), "{review:#}");
        scratch.write("gameday.ron", &format!(r#"(accepted: {{{}: "Orders need their tax."}})"#, new_call["id"]));
        assert_inconclusive(&scratch, "web does not use this setting to reach pricing");
    }
}

#[test]
fn a_lost_address_counts_although_something_else_names_the_callee() {
    let compose = |environment: &str| {
        format!(
            "services:\n  web:\n    image: shop/web\n    ports: ['80:8080']\n    depends_on: [pricing]\n    \
             environment:\n      LOG_LEVEL: info\n{environment}  pricing:\n    image: shop/pricing\n    expose: [8080]\n"
        )
    };
    let [pricing, quotes] = ["PRICING_URL", "QUOTES_URL"].map(|name| format!("      {name}: http://pricing:8080\n"));
    let local = |line: &str| line.replace("//pricing", "//localhost");
    for (old, new, is_lost) in [
        (pricing.clone(), local(&pricing), true),
        (pricing.clone(), String::new(), true),
        (pricing.clone() + &quotes, pricing.clone() + &local(&quotes), true),
        (pricing.clone(), quotes.clone(), true),
        (pricing.clone(), pricing.replace("8080", "8080/"), false),
    ] {
        let scratch = Scratch::repository(&[("compose.yaml", &compose(&old))]);
        scratch.write("compose.yaml", &compose(&new));
        let (code, output) = scratch.code_and_output(&Vec::from_iter(REVIEW.split(' ').chain(["--format", "json"])));
        let found = (code == 4, output.contains("web does not use this setting to reach pricing"));
        assert_eq!(found, (is_lost, is_lost), "{new}\n{output}");
    }
}

#[test]
fn a_lost_address_counts_however_its_setting_is_written() {
    for setting in [
        "environment: ['TAX_URL=http://tax:8080', LOG=info]",
        "command: [serve, '--tax-addr=tax:8080', '--log=info']",
        "entrypoint: serve --tax-addr=tax:8080 --log=info",
    ] {
        let compose = format!(
            "services:\n  web:\n    image: shop/web\n    ports: ['80:8080']\n    depends_on: [tax]\n    {setting}\n  \
             tax:\n    image: shop/tax\n    expose: [8080]\n"
        );
        for (old, new, code) in [("tax:8080", "localhost:8080", 4), ("=info", "=debug", 0)] {
            let scratch = Scratch::repository(&[("compose.yaml", &compose)]);
            scratch.replace("compose.yaml", old, new);
            let review = scratch.json(code, REVIEW);
            assert_eq!(review["changes"].to_string().contains("to reach tax"), code == 4, "{review:#}");
        }
    }
}

const COMPOSE: &str = "services:
  web:
    image: shop/web
    ports: ['80:8080']
    depends_on: [tax]
    environment:
      - DB_URL=postgres://web:hunter2@db.prod.example.com:5432/shop
      - PAYMENTS_URL=https://pay.example.com/v1
      - TAX_HOST=tax
      - LOG=info
      - TAX_PORT=8080
  tax:
    image: shop/tax
    expose: [8080, 8081]
";

#[test]
fn every_part_of_an_address_counts_inside_and_outside_the_files() {
    for (old, new, reason) in [
        ("5432", "5433", Some("scheme and port")),
        ("5432", "99999", Some("scheme and port")),
        ("5432", "1", Some("scheme and port")),
        ("5432", "543z", Some("scheme and port")),
        ("5432/shop", "5432/shp", Some("path or database")),
        ("db.prod", "db.prd", Some("can replace the old one")),
        ("https://pay", "http://pay", Some("scheme and port")),
        ("/v1", "/v2", Some("path or database")),
        ("PORT=8080", "PORT=9090", Some("tax answers on the scheme and port")),
        ("PORT=8080", "PORT=8081", Some("tax answers on the scheme and port")),
        (
            "8080\n  tax:\n    image: shop/tax\n    expose: [8080",
            "90\n  tax:\n    image: shop/tax\n    expose: [90",
            None,
        ),
        ("    depends_on", "    extra_hosts: ['tax:192.0.2.1']\n    depends_on", Some("host names still resolve")),
        (":5432", "", None),
        ("postgres:", "postgresql:", None),
        ("hunter2", "hunter3", None),
        ("/v1", ":443/v1/", None),
    ] {
        let scratch = Scratch::repository(&[("compose.yaml", COMPOSE)]);
        scratch.replace("compose.yaml", old, new);
        let review = scratch.json(if reason.is_some() { 4 } else { 0 }, REVIEW);
        assert!(reason.is_none_or(|reason| review["changes"].to_string().contains(reason)), "{review:#}");
    }
}

#[test]
fn only_the_changes_that_break_an_address_need_acceptance() {
    let local =
        COMPOSE.replace("HOST=tax", "HOST=localhost").replace("shop/web", "shop/web:2").replace("info", "debug");
    for (new, count) in [(local.clone(), 1), (local.replace("PORT=8080", "PORT=9090"), 2)] {
        let scratch = Scratch::repository(&[("compose.yaml", COMPOSE)]);
        scratch.write("compose.yaml", &new);
        let output = scratch.expect(4, REVIEW);
        let ids = output.split_whitespace().filter(|word| word.starts_with("change-"));
        let entries = Vec::from_iter(ids.map(|id| format!("{id:?}: \"web has its own tax server.\"")));
        assert_eq!(entries.len(), count, "{output}");
        scratch.write("gameday.ron", &format!("(accepted: {{{}}})", entries.join(", ")));
        scratch.expect(0, REVIEW);
    }
}

#[test]
fn an_address_in_a_secret_is_compared_but_not_shown() {
    let secret = "          envFrom: [{secretRef: {name: db}}]\n---\napiVersion: v1\nkind: Secret\nmetadata: {name: db}\n\
                  stringData: {DB_URL: 'postgres://web:hunter2@hidden.example.com:5432/shop'}\n";
    for (old, new, code) in [("5432", "5433", 4), ("hidden.", "hidden2.", 4), ("hunter2", "hunter3", 0)] {
        let scratch = Scratch::repository(&[("web.yaml", &(web(3) + secret))]);
        scratch.replace("web.yaml", old, new);
        let review = scratch.json(code, REVIEW).to_string();
        assert!(!review.contains("hidden") && !review.contains("hunter"), "{review}");
    }
}

#[test]
fn an_address_is_compared_in_each_of_its_forms() {
    if crate::support::skip_long("reviews") {
        return;
    }

    let variable = |value: &str| format!("          env: [{{name: DB_DSN, value: \"{value}\"}}]\n");
    let file = |text: &str| {
        format!(
            "          volumeMounts: [{{name: app, mountPath: /app}}]\n      volumes: [{{name: app, configMap: {{name: app}}}}]\n\
             ---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: app}}\ndata: {{app.yaml: {text:?}}}\n"
        )
    };
    let flags = |port: &str| format!("          args: [--db-host=db.example.com, --db-port, '{port}']\n");
    let sections = |[a, b]: [&str; 2]| file(&format!("a:\n  url: http://{a}:8080\nb:\n  url: http://{b}:8080\n"));
    let argument = |text: &str| format!("          args: ['{text}']\n");
    let proxy = |args: &str| format!("        - {{name: sql, image: cloud-sql-proxy, args: [{args}]}}\n");
    let sidecar = |[called, open]: [u16; 2]| {
        variable(&format!("localhost:{called}"))
            + &format!("        - {{name: relay, image: socat, args: ['TCP-LISTEN:{open}']}}\n")
    };
    let cart = variable("http://cart:8080");
    let others = ["cart", "stock"].map(|name| workload(name, "")).join("---\n");
    for ([old, new], reason) in [
        (["--cart-url=http://cart:8080", "--cart-url http://cart:8080"].map(argument), Some("accepts the space")),
        (["'acme:eu:shop'", "'acme:eu:shp'"].map(proxy), Some("can replace the old one")),
        (["'acme:eu:shop'", "--port=5433, 'acme:eu:shop'"].map(proxy), Some("scheme and port")),
        (["'acme:eu:shop'", "--quiet, 'acme:eu:shop'"].map(proxy), None),
        ([[9000, 9000], [9000, 9001]].map(sidecar), Some("scheme and port")),
        ([[9000, 9000], [9001, 9001]].map(sidecar), None),
        (["'acme:eu:a', 'acme:eu:b'", "'acme:eu:b', 'acme:eu:a'"].map(proxy), Some("scheme and port")),
        (["--port=8080 --host=cart:8080", "--port=8080 --host=cart"].map(argument), Some("scheme and port")),
        (["db:\n  host: db.example.com", "db:\n  host: bd.example.com"].map(file), Some("can replace the old one")),
        (["a:\n  host: cart\nb:\n  port: 90", "a: # cart\n  host: cart\nb:\n  port: 91"].map(file), None),
        (["amqps://mq.example.com", "amqps://mq.example.com:5671"].map(variable), None),
        (["5432", "5433"].map(flags), Some("scheme and port")),
        (["host=db.example.com port=5432", "host=db.example.com port=5433"].map(variable), Some("scheme and port")),
        (["mongodb+srv://db.example.com", "mongodb://db.example.com"].map(variable), Some("scheme and port")),
        (["tcp(db.example.com:3306)/shop", "tcp(db.example.com:3306)/shp"].map(variable), Some("path or database")),
        (["http://cart:8080", "http://cart.:8080"].map(variable), Some("namespace and domain")),
        (["http://cart:8080", "http://cart:8080\\n"].map(variable), Some("line break")),
        (["cart:8080,cart:8080", "cart:8080,localhost:8080"].map(variable), Some("to reach cart")),
        (["url: mysql://db.example.com", "url: mysql://bd.example.com"].map(file), Some("can replace the old one")),
        ([["cart", "stock"], ["stock", "cart"]].map(sections), Some("to reach cart, and web")),
        ([cart.clone(), cart + "      dnsPolicy: Default\n"], Some("host names still resolve")),
        (["rediss://db.example.com", "rediss://db.example.com:6379/0"].map(variable), None),
        (["a:\n  url: http://cart:8080", "a:\n  log:\n    level: 1\n  url: http://cart:8080"].map(file), None),
    ] {
        let scratch = Scratch::repository(&[("web.yaml", &(web(3) + &old)), ("others.yaml", &others)]);
        scratch.write("web.yaml", &(web(3) + &new));
        let review = scratch.json(if reason.is_some() { 4 } else { 0 }, REVIEW);
        assert!(reason.is_none_or(|reason| review["changes"].to_string().contains(reason)), "{new}\n{review:#}");
    }
}

#[test]
fn the_final_slash_of_a_proxied_address_counts() {
    let compose = "services:\n  edge:\n    image: nginx\n    ports: ['80:80']\n    \
                   volumes: ['./site.conf:/etc/nginx/conf.d/default.conf']\n  tax:\n    image: shop/tax\n";
    let site = "server { listen 80; location /api/ { proxy_pass http://tax:8080/; } }\n";
    let scratch = Scratch::repository(&[("compose.yaml", compose), ("site.conf", site)]);
    scratch.replace("site.conf", "8080/", "8080");
    assert_inconclusive(&scratch, "tax has the path");
}

#[test]
fn an_added_entry_or_port_needs_a_server_in_the_files() {
    if crate::support::skip_long("reviews") {
        return;
    }

    let compose = |variable: &str| {
        format!(
            "services:\n  web:\n    image: shop/web\n    ports: ['80:8080']\n    depends_on: [tax, tax2, broker]\n    \
             environment: ['{variable}']\n  tax:\n    image: shop/tax\n    expose: [8080, 9090]\n  \
             tax2:\n    image: shop/tax\n    expose: [8080]\n  broker:\n    image: rabbitmq:4-management\n    \
             ports: [15672]\n"
        )
    };
    for (old, suffix, reason) in [
        ("TAX_HOSTS=tax:8080", ",tax3:8080", Some("each added address")),
        ("TAX_HOSTS=tax:8080", ",tax:9090", Some("each added address")),
        ("TAX_HOSTS=tax:9090", ",tax2:9090", Some("each added address")),
        ("DB_HOSTS=a.example.com:5432", ",b.example.com:5432", Some("each added address")),
        ("TAX_HOST=tax", ":9090", Some("scheme and port")),
        ("BROKER_HOST=broker", ":15672", Some("scheme and port")),
        ("TAX_HOST=tax2", ":8080", Some("scheme and port")),
        ("BROKER_URL=amqp://broker", ":15672", Some("scheme and port")),
        ("BROKER_URL=amqp://broker", ":5672", None),
        ("TAX_HOSTS=tax:8080", ",localhost:8080", Some("each added address")),
        ("TAX_NODES=tax:8080", ",tax9:8080", Some("each added address")),
        ("CORS_ORIGINS=https://a.example.com", ",https://b.example.com", None),
        ("TAX_HOSTS=tax:8080", ",tax2:8080", None),
    ] {
        let scratch = Scratch::repository(&[("compose.yaml", &compose(old))]);
        scratch.write("compose.yaml", &compose(&format!("{old}{suffix}")));
        let review = scratch.json(if reason.is_some() { 4 } else { 0 }, REVIEW);
        assert!(reason.is_none_or(|reason| review["changes"].to_string().contains(reason)), "{suffix}\n{review:#}");
    }
}

#[test]
fn accepting_a_hidden_value_does_not_accept_another() {
    let url = "postgres://db.example.com:5432/shop";
    let compose = "services:\n  web:\n    image: shop/web\n    ports: ['80:8080']\n    env_file: web.env\n";
    let manifest = format!("{}          env: [{{name: DB_URL, value: '{url}'}}]\n", web(3));
    let variables = format!("DB_URL={url}\n");
    for files in [&[("web.yaml", &*manifest)][..], &[("web.env", &*variables), ("compose.yaml", compose)]] {
        let scratch = Scratch::repository(files);
        let edited = files[0].0;
        scratch.replace(edited, "5432", "5433");
        let id = &scratch.json(4, REVIEW)["changes"][0]["id"];
        scratch.write("gameday.ron", &format!(r#"(accepted: {{{id}: "The database has moved."}})"#));
        scratch.write(edited, &format!("# A comment does not change the id.\n{}", scratch.read(edited)));
        scratch.expect(0, REVIEW);
        scratch.replace(edited, "5433", "5434");
        assert_inconclusive(&scratch, "scheme and port");
    }
}

#[test]
fn accepting_a_reference_to_a_file_does_not_accept_other_content() {
    let compose = "services:\n  web:\n    image: shop/web\n    ports: ['80:8080']\n    env_file: old.env\n";
    let variables = |port: u16| format!("DB_URL=postgres://db.example.com:{port}/shop\n");
    let scratch = Scratch::repository(&[("compose.yaml", compose), ("old.env", &variables(5432))]);
    scratch.replace("compose.yaml", "old.env", "new.env");
    let [first, second] = [5433, 5434].map(|port| {
        scratch.write("new.env", &variables(port));
        scratch.json(4, REVIEW)["changes"][0]["id"].clone()
    });
    assert_ne!(first, second);
}

#[test]
fn a_host_in_an_env_file_is_compared_but_not_shown() {
    for setting in ["env_file: .env", "environment: ['DB_URL=${DB_URL}']", "command: ['--db-url=${DB_URL}']"] {
        let compose = format!("services:\n  web:\n    image: shop/web\n    ports: ['80:8080']\n    {setting}\n");
        for (old, new, code) in [("hidden.", "hidden2.", 4), ("hunter2", "hunter3", 0)] {
            let variables = "DB_URL=postgres://web:hunter2@hidden.example.com:5432/shop\n";
            let scratch = Scratch::repository(&[("compose.yaml", &compose), (".env", variables)]);
            scratch.replace(".env", old, new);
            let review = scratch.json(code, REVIEW).to_string();
            assert!(!review.contains("hidden") && !review.contains("hunter"), "{review}");
        }
    }
}
