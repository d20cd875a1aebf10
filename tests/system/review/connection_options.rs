//! Tests that a review does not pass a changed option that can break a connection.

use crate::support::scratch::Scratch;

const REVIEW: &str = "review --base main . --fail-on-inconclusive";
const SESSION: Option<&str> = Some("accepts the connection options");
const LOST_ENTRY: Option<&str> = Some("has lost");
const WEB: &str = "services:\n  web:\n    image: shop/web\n    ports: ['80:8080']\n";
const EDGE: &str = "services:\n  edge:\n    image: nginx\n    ports: ['80:80']\n    \
                    volumes: ['./site.conf:/etc/nginx/conf.d/default.conf']\n  tax:\n    image: shop/tax\n";

/// Replaces `old` by `new` in the first of `files`, and expects a pass or else a change with this `reason`.
#[track_caller]
fn assert_review(files: &[(&str, &str)], old: &str, new: &str, reason: Option<&str>) {
    let scratch = Scratch::repository(files);
    scratch.replace(files[0].0, old, new);
    let review = scratch.json(if reason.is_some() { 4 } else { 0 }, REVIEW);
    assert!(reason.is_none_or(|reason| review["changes"].to_string().contains(reason)), "{new}\n{review:#}");
    assert!(!review.to_string().contains("hidden"), "{review:#}");
}

#[test]
fn options_in_variables_are_compared_but_not_shown() {
    let compose = format!("{WEB}    env_file: web.env\n");
    let origins = "CORS_ORIGINS=https://a.hidden.com,https://b.hidden.com";
    for (variable, old, new, reason) in [
        ("DB_NAME=hidden", "hidden", "hidden2", SESSION),
        ("PGUSER=hidden", "PGUSER", "PGUSR", SESSION),
        ("DB_URL=postgres://web:hidden@db.example.com/shop", "web:", "wbe:", SESSION),
        ("DB_URL=postgres://db.example.com/shop", "shop", "shop?sslmode=require", SESSION),
        ("DB_URL=postgres://db.example.com/shop", "shop", "shop?application_name=web", None),
        ("ConnectionStrings__Main=Server=db.example.com;Initial Catalog=shop", "=shop", "=shp", SESSION),
        ("MIGRATE_DB=true", "true", "false", None),
        ("ADMIN_USER=ann", "ann", "bob", None),
        ("LOG=info", "info", "info\nHTTP_PROXY=http://hidden.example.com:3128", Some("proxy setting")),
        ("https_proxy=http://hidden.example.com:3128", "hidden", "hidden2", Some("proxy setting")),
        ("ADVERTISED_LISTENERS=PLAINTEXT://web:8080", "web", "localhost", Some("clients can reach")),
        (origins, "//b.", "//c.", LOST_ENTRY),
        (origins, "=", "=https://c.hidden.com,", None),
        ("ALLOWED_HOSTS=web", "web", "*", None),
        ("NO_PROXY=localhost,.svc", ",.svc", "", Some("proxy setting")),
        ("NO_PROXY=localhost", "localhost", "*", Some("proxy setting")),
        ("LOG=info", "info", "info\nHTTP_PROXY=\nREDIS_DB=0", None),
        ("RABBITMQ_VHOST=hidden", "hidden", "hidden2", SESSION),
        ("RESULTS=db+postgresql://web:hidden@db.example.com/shop", "web:", "wbe:", SESSION),
    ] {
        assert_review(&[("web.env", variable), ("compose.yaml", &compose)], old, new, reason);
    }
}

#[test]
fn options_in_flags_and_files_are_compared() {
    let compose = format!(
        "{WEB}    volumes: ['./app.yaml:/etc/app.yaml']\n    command: --config=/etc/app.yaml --db-name=shop --log=info\n    \
         environment: [SEARCH_PATH=/etc]\n"
    );
    let settings = "database:\n  name: shop\ncors:\n  origins:\n    - https://a.example.com\ntitle: Shop\n";
    for (old, new, reason) in [
        ("=shop", "=shp", SESSION),
        ("=shop", " shop", None),
        ("=/etc/app.yaml", "=/etc/app.yml", Some("still reads /etc/app.yaml")),
        ("=info", "=debug", None),
    ] {
        assert_review(&[("compose.yaml", &compose), ("app.yaml", settings)], old, new, reason);
    }
    for (old, new, reason) in [
        (": shop", ": shp", SESSION),
        (": shop", ": 'shop' # The main database", None),
        ("//a.", "//b.", LOST_ENTRY),
        ("title", "    - https://b.example.com\ntitle", None),
    ] {
        assert_review(&[("app.yaml", settings), ("compose.yaml", &compose)], old, new, reason);
    }
}

#[test]
fn the_name_of_a_file_and_all_its_sections_give_an_option_its_meaning() {
    let json = "{\n  \"allowed_hosts\": [\n    \"old.example.com\"\n  ],\n  \"title\": \"Shop\"\n}\n";
    for (name, text, old, reason) in [
        ("database.yml", "production:\n  username: old\n", "old", SESSION),
        ("app.yml", "database:\n  primary:\n    name: old\n", "old", SESSION),
        ("app.toml", "[database]\nuser = 'old'\n", "old", SESSION),
        ("app.json", json, "old", LOST_ENTRY),
        ("app.json", json, "Shop", None),
    ] {
        let compose = format!("{WEB}    volumes: ['./{name}:/etc/{name}']\n");
        assert_review(&[(name, text), ("compose.yaml", &compose)], old, "new", reason);
    }
}

#[test]
fn the_order_of_nginx_locations_counts_only_for_regular_expressions() {
    let proxied = "location ~ ^/api/ { proxy_pass http://tax:8080; }\n";
    for (pattern, reason) in [("~ json$", Some("reordered locations")), ("/files/", None)] {
        let files = format!("location {pattern} {{ root /srv; }}\n");
        let [old, new] = [format!("{proxied}{files}"), format!("{files}{proxied}")];
        let site = format!("server {{\nlisten 80;\n{old}}}\n");
        assert_review(&[("site.conf", &site), ("compose.yaml", EDGE)], &old, &new, reason);
    }
}

#[test]
fn the_scheme_and_path_for_a_named_upstream_count() {
    let site = "upstream app { server tax:8080; }\nserver {\nlisten 80;\nlocation /a/ { proxy_pass http://app; }\n}\n";
    for new in ["https://app", "http://app/"] {
        assert_review(&[("site.conf", site), ("compose.yaml", EDGE)], "http://app", new, Some("protocol and path"));
    }
}

#[test]
fn a_server_must_keep_listening_where_its_clients_connect() {
    let moved = Some("tax still listens");
    for (setting, old, new, reason) in [
        ("command: serve --bind 0.0.0.0:8000", "0.0.0.0", "127.0.0.1", moved),
        ("command: serve --bind 0.0.0.0:8000", "0.0.0.0", "[::]", None),
        ("command: serve 0.0.0.0:8000", "0:8000", "0:8001", moved),
        ("command: serve --host 0.0.0.0", " --host 0.0.0.0", "", moved),
        ("command: serve 0:8000", "0:8000", "0:8001", moved),
        ("command: serve --host 0.0.0.0 --port 8000", "host 0.0.0.0 --port ", "bind 0.0.0.0:", None),
        ("command: serve --port=8000\n    environment: [PORT=8000]", "port=8000", "port=8001", moved),
        ("expose: [8000]", "[8000]", "[8001]\n    environment: [PORT=8001]", moved),
        ("environment: [LOG=info]", "info", "info, 'HOST=::1'", moved),
        ("environment: [LOG=info]", "info", "info, GRPC_PORT=50051", None),
        ("command: serve", "serve\n", "serve --metrics-addr=:9090\n", None),
        ("environment: ['ASPNETCORE_URLS=http://+:8000']", "+:8000", "+:8001", moved),
        ("environment: [LOG=info]", "info", "info, PORT=8001", moved),
        ("environment: [LOG=info]", "info", "info, PORT=8000, SMTP_PORT=25", None),
    ] {
        let compose =
            format!("{WEB}    environment: ['TAX_URL=http://tax:8000']\n  tax:\n    image: shop/tax\n    {setting}\n");
        assert_review(&[("compose.yaml", &compose)], old, new, reason);
    }
}

#[test]
fn a_server_can_move_together_with_its_caller() {
    let ends = |port: u16| format!("tax:{port}']\n  tax:\n    image: shop/tax\n    command: serve --bind=:{port}\n");
    let compose = format!("{WEB}    environment: ['TAX_URL=http://{}", ends(8000));
    assert_review(&[("compose.yaml", &compose)], &ends(8000), &ends(8001), None);
}

#[test]
fn leaving_the_network_of_a_shared_address_needs_confirmation() {
    let compose = format!(
        "{WEB}    env_file: app.env\n    networks: [front, back]\n  admin:\n    image: shop/admin\n    \
         env_file: app.env\n    networks: [back]\n  db: {{image: postgres, networks: [back]}}\n\
         networks: {{front: {{}}, back: {{}}}}\n"
    );
    let files = [("compose.yaml", &*compose), ("app.env", "DB_URL=postgres://db/shop\n")];
    assert_review(&files, "[front, back]", "[front]", Some("no longer shares a network"));
    assert_review(&files, "[front, back]", "[back]", None);
}

#[test]
fn a_file_that_no_setting_names_must_keep_its_path() {
    let compose = format!("{WEB}    volumes: ['./app.toml:/etc/app.toml']\n");
    let files = [("compose.yaml", &*compose), ("app.toml", "title = 'Shop'\n")];
    assert_review(&files, "/etc/app.toml", "/etc/app.toml.new", Some("still reads /etc/app.toml"));
}

#[test]
fn the_default_port_of_a_known_store_can_be_omitted() {
    let compose =
        format!("{WEB}    environment: ['DB_DSN=Host=db;Port=5432;Database=shop']\n  db:\n    image: postgres:16\n");
    assert_review(&[("compose.yaml", &compose)], "Port=5432;", "", None);
}
