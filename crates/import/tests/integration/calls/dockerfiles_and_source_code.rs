//! Tests what the importer infers from Dockerfiles and source code in the same repository as the manifests.

use super::*;
use crate::support::files;

/// Imports the first file of `repository`, searching the other files for Dockerfiles and source code.
fn from_repository(repository: &[(&str, &str)]) -> Imported {
    let all = files(repository);
    let mut options = import::Options::default();
    options.repositories.push(String::new());
    let system = import::read_with(&all[..1], &all.as_slice(), &options).unwrap();
    assert_eq!(system.errors, []);
    let draft = system.draft("imported", &["files"]);
    Imported { text: draft.text(), draft }
}

const ROUTES: &str = "server { location /cart { proxy_pass http://${CART_HOST}; } }";
const PROXY: &str = "FROM nginx:1.27\nENV CART_HOST=cart\nCOPY default.conf.template /etc/nginx/templates/\n";

#[test]
fn a_proxy_gets_the_routes_that_are_built_into_its_image() {
    let objects = web("image: example/shop-web:3") + &inner("cart", "");
    let built = [("web/Dockerfile", PROXY), ("web/default.conf.template", ROUTES)];
    let imported = from_repository(&[("k8s/all.yaml", objects.as_str()), built[0], built[1]]);
    assert_eq!(calls(&imported), "web>cart");
    assert!(has_comment(&imported, "assumed to be built from web/Dockerfile"), "{}", imported.text);
    run_healthy(&imported, &[]);
    assert!(fails_without(&imported, "cart"));
}

#[test]
fn an_image_is_matched_to_a_dockerfile_by_name_only_if_the_match_is_unambiguous() {
    let workers = |image: &str, dockerfiles: &[&str]| {
        let objects = web(&format!("image: '{image}'"));
        let commands: Vec<String> =
            (2..).take(dockerfiles.len()).map(|n| format!("FROM x\nCMD gunicorn -w {n}")).collect();
        let built = dockerfiles.iter().copied().zip(commands.iter().map(String::as_str));
        let imported =
            from_repository(&[("k8s/all.yaml", objects.as_str())].into_iter().chain(built).collect::<Vec<_>>());
        imported.draft.values().into_iter().find(|value| value.path == "services.web.workers").unwrap().value
    };
    assert_eq!(workers("ghcr.io/acme/shop-web:1", &["api/Dockerfile", "services/web/Dockerfile"]), "3");
    assert_eq!(workers("acme/web", &["web/Dockerfile.dev", "web/Dockerfile", "web/Dockerfile.prod"]), "4");
    assert_eq!(workers("acme/web", &["docker/api.Dockerfile", "docker/web.Dockerfile"]), "3");
    assert_eq!(workers("acme/ads-java", &["pay/java/Dockerfile", "ads/java/src/Dockerfile"]), "3");
    assert_eq!(workers("acme/anything", &["Dockerfile"]), "2");
    // The importer must ignore a Dockerfile that is unrelated, is ambiguous, matches only part of the image name, or is
    // in a test folder. The service then gets the default of 200 workers.
    for others in [
        &["api/Dockerfile"][..],
        &["a/web/Dockerfile", "b/web/Dockerfile"],
        &["old-web/Dockerfile"],
        &["tests/web/Dockerfile"],
    ] {
        assert_eq!(workers("acme/web", others), "200", "{others:?}");
    }
}

#[test]
fn dockerfile_is_not_matched_to_its_own_base_image() {
    let objects = web("image: bitnami/nginx:1") + &inner("cart", "");
    let derived = PROXY.replace("FROM nginx", "FROM bitnami/nginx");
    let repository =
        [("all.yaml", objects.as_str()), ("nginx/Dockerfile", &derived), ("nginx/default.conf.template", ROUTES)];
    assert_eq!(calls(&from_repository(&repository)), "");
}

#[test]
fn manifests_copied_into_an_image_do_not_imply_calls() {
    let objects = web("") + &inner("redis", "image: redis");
    let other = "apiVersion: v1\nkind: ConfigMap\ndata:\n  url: http://proxy:80\n";
    let objects = objects + &inner("proxy", "image: nginx");
    let imported =
        from_repository(&[("all.yaml", &objects), ("Dockerfile", "FROM x\nCOPY . /app"), ("k8s/other.yaml", other)]);
    assert!(!calls(&imported).contains("web>proxy"), "{}", imported.text);
}

#[test]
fn addresses_in_source_code_are_imported_as_calls_marked_as_guesses() {
    let found = |container: &str, file: &str, code: &str| {
        let objects = web(container) + &inner("cart", "") + &inner("user", "");
        let path = format!("web/{file}");
        calls(&from_repository(&[("all.yaml", &objects), ("web/Dockerfile", "FROM x"), (&path, code)]))
    };
    for (file, code) in [
        ("server.js", "const host = process.env.CART_HOST || 'cart';"),
        ("app.py", "client = Client(host=\"cart\", name=\"user\")"),
        ("main.go", "conn, err := grpc.Dial(\"cart:7070\")"),
        ("src/main/java/Cart.java", "@FeignClient(name = \"cart\")"),
        ("src/main/resources/application.yml", "routes:\n  - uri: lb://cart"),
        ("src/main/resources/application.properties", "cart.host=${CART_HOST:cart}"),
    ] {
        assert_eq!(found("", file, code), "web>cart?", "{code}");
    }
    for (file, code) in [
        ("server.js", "// const url = 'http://cart';"),
        ("server.js", "log('the user', 'cart'); fetch('https://example.com/cart');"),
        ("server.test.js", "const url = 'http://cart';"),
        ("tests/app.py", "url = 'http://cart'"),
    ] {
        assert_eq!(found("", file, code), "", "{code}");
    }
    let overridden = found("env: [{name: CART_HOST, value: user}]", "a.js", "host = process.env.CART_HOST || 'cart'");
    assert_eq!(overridden, "web>user");
}

#[test]
fn mail_servers_config_servers_and_database_variables_inherited_by_a_proxy_do_not_become_calls() {
    let imported = compose(
        r#"
  nginx: {image: nginx, ports: ["80:80"], environment: &all {DB_HOST: db, EMAIL_HOST: smtp.example.com}, depends_on: [app]}
  app: {image: example/app, environment: *all, depends_on: [config]}
  config: {image: example/config}
  db: {image: postgres}"#,
    );
    assert_eq!(calls(&imported), "app>db? nginx>app?");
    assert!(has_comment(&imported, "Has the address of a mail server (EMAIL_HOST)"), "{}", imported.text);
}

#[test]
fn source_code_shows_which_service_uses_a_shared_variable() {
    let list = "data: {CART_URL: 'http://cart', USER_URL: 'http://user', PAY_URL: 'http://pay'}";
    let all = "envFrom: [{configMapRef: {name: all}}]";
    let others = ["cart", "user", "pay"].map(|name| inner(name, all)).concat();
    let objects = object("v1", "ConfigMap", "all", list) + &web(all) + &others;
    let imported = from_repository(&[
        ("all.yaml", &objects),
        ("web/Dockerfile", "FROM x"),
        ("web/app.js", "fetch(process.env.CART_URL); fetch(process.env.USER_URL);"),
        ("cart/Dockerfile", "FROM x"),
        ("cart/app.js", "fetch(process.env.PAY_URL);"),
    ]);
    assert_eq!(calls(&imported), "cart>pay? web>cart? web>user?");
}

#[test]
fn application_image_that_contains_nginx_config_is_not_imported_as_a_proxy() {
    let objects = web("env: [{name: DB_HOST, value: db}]") + &inner("db", "image: postgres") + &inner("cart", "");
    let imported = from_repository(&[
        ("all.yaml", &objects),
        ("web/Dockerfile", "FROM node\nCOPY . /app"),
        ("web/nginx/site.conf", "server { location / { proxy_pass http://cart; } }"),
    ]);
    assert!(calls(&imported).contains("web>db"), "{}", imported.text);
}

#[test]
fn python_file_named_dockerfile_is_not_treated_as_a_dockerfile() {
    let objects = web("image: acme/shop-py");
    let imported = from_repository(&[("all.yaml", &objects), ("lib/dockerfile.py", "from os import path")]);
    assert!(!has_comment(&imported, "assumed to be built"), "{}", imported.text);
}

#[test]
fn a_wildcard_matches_a_file_with_an_asterisk_in_its_name() {
    let objects = web("image: example/web") + &inner("cart", "");
    let dockerfile = PROXY.replace("COPY default", "COPY *");
    let built = [("web/Dockerfile", dockerfile.as_str()), ("web/*.conf.template", ROUTES)];
    assert_eq!(calls(&from_repository(&[("all.yaml", objects.as_str()), built[0], built[1]])), "web>cart");
}

/// A fake repository in which every folder has a hundred subfolders, and whose source file is too large to read.
struct Endless(std::cell::Cell<usize>);

impl import::FileSystem for Endless {
    fn read(&self, path: &str) -> std::io::Result<String> {
        assert!(!path.contains("huge"), "{path} was read");
        let text = (path == "Dockerfile").then(|| "FROM node\nCOPY huge.conf /etc/\nCOPY . /app\n".to_owned());
        text.ok_or_else(|| std::io::ErrorKind::NotFound.into())
    }

    fn list(&self, folder: &str) -> Vec<String> {
        self.0.set(self.0.get() + 1);
        let own = ["Dockerfile", "huge.js"].into_iter().filter(|_| folder.is_empty()).map(str::to_owned);
        own.chain((100..200).map(|number| format!("x{number}/"))).collect()
    }

    fn size(&self, path: &str) -> Option<u64> {
        path.contains("huge").then_some(1 << 40)
    }
}

#[test]
fn repository_searches_are_bounded_and_report_their_limits() {
    let repository = Endless(0.into());
    let mut options = import::Options::default();
    options.repositories.push(String::new());
    let system = import::read_with(&files(&[("all.yaml", &web("image: acme/web"))]), &repository, &options).unwrap();
    for expected in [
        "5000 folders in . were searched for Dockerfiles",
        "5000 folders in . were searched for addresses",
        "5000 mounted or copied folders were searched",
        "huge.js is larger than 1 MiB",
        "huge.conf is larger than 1 MiB",
    ] {
        assert!(system.notes.iter().any(|note| note.text.contains(expected)), "{expected}: {:#?}", system.notes);
    }
    assert!(repository.0.get() < 3 * 5_000 + 10);
}
