//! Tests that nginx's `error_page` applies only to the listed statuses, and turns them into successes only if it
//! overrides the status with `=`.

use super::{composed, degraded, down, error_rate, errors, location, reported, run, slow};

#[test]
fn request_fails_unless_a_matching_error_page_returns_a_success_status() {
    for page in [
        "error_page 404 =200 /index.html;",
        "error_page 502 504 =503 /sorry.html;",
        "error_page 502 /sorry.html;",
        "error_page 502 =200 /also-proxied.html;",
        "error_page 504 =200 /sorry.html;",
        "error_page 502 /sorry.html; error_page 502 =200 /other.html;",
        "error_page 502 =200 @sorry; } location @sorry { return 503;",
    ] {
        assert_eq!(errors(&location("", page), &[&down("app")]), 100.0, "{page}");
    }
}

#[test]
fn error_page_with_status_200_counts_as_a_degraded_response() {
    for page in ["error_page 502 =200 /sorry.html;", "error_page 502 = @sorry; } location @sorry { return 200;"] {
        let results = run(&location("", page), &[&down("app")]);
        assert_eq!((error_rate(&results), degraded(&results)), (0.0, 100.0), "{page}");
    }
}

#[test]
fn timeout_uses_the_error_page_for_504_but_not_for_502() {
    let [workers, sleep] = slow("app", "2s");
    let timeouts = |page: &str| {
        let imported = location("proxy_read_timeout 100ms;", page);
        errors(&imported, &[&workers, &sleep, "services.app.health.max_fails=0"])
    };
    assert_eq!(timeouts("error_page 504 =200 /sorry.html;"), 0.0);
    assert_eq!(timeouts("error_page 502 =200 /sorry.html;"), 100.0);
}

#[test]
fn error_page_replaces_upstream_errors_only_with_proxy_intercept_errors() {
    let failing =
        |outer: &str| errors(&location(outer, "error_page 500 =200 /sorry.html;"), &["services.app.error_rate=100%"]);
    assert_eq!(failing(""), 100.0);
    assert_eq!(failing("proxy_intercept_errors on;"), 0.0);
}

#[test]
fn error_pages_in_a_location_override_all_inherited_error_pages() {
    let outer = "error_page 502 =200 /sorry.html;";
    assert_eq!(errors(&location(outer, ""), &[&down("app")]), 0.0);
    assert_eq!(errors(&location(outer, "error_page 404 /missing.html;"), &[&down("app")]), 100.0);
}

#[test]
fn a_named_location_can_fall_back_on_another_service() {
    let conf = "server { location / { proxy_pass http://alpha; error_page 502 = @other; }
        location @other { proxy_pass http://beta; } }";
    let alpha = down("alpha");
    let beta = down("beta");
    assert_eq!(reported(&composed(conf)), []);
    assert_eq!(errors(&composed(conf), &[&alpha]), 0.0);
    assert_eq!(errors(&composed(conf), &[&alpha, &beta]), 100.0);
    // Without `=`, the other service's response keeps the status 502.
    assert_eq!(errors(&composed(&conf.replace("= @", "@")), &[&alpha]), 100.0);
}

#[test]
fn error_page_applies_only_after_all_upstream_servers_fail() {
    let conf = "upstream pool { server alpha; server beta; }
        server { location / { proxy_pass http://pool; error_page 502 =200 /sorry.html; }
                 location = /sorry.html { root /srv; } }";
    assert_eq!(degraded(&run(&composed(conf), &[&down("alpha")])), 0.0);
    assert_eq!(degraded(&run(&composed(conf), &[&down("alpha"), &down("beta")])), 100.0);
}

#[test]
fn a_redirect_to_a_status_page_is_reported() {
    let imported = location("", "error_page 502 https://status.example.com/;");
    assert_eq!(reported(&imported), [(4, "error_page")]);
    assert_eq!(errors(&imported, &[&down("app")]), 100.0);
}
