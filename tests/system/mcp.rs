//! Tests an MCP client's session with `gameday mcp`: initialise, list the tools, write a scenario and run it.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Stdio};

use serde_json::{Value, json};

use crate::support::scratch::Scratch;

const SHOP: &str = r#"Scenario(
    name: "A shop",
    duration: "2min",
    services: { "shop": (endpoints: { "buy": [Work("10ms")] }) },
    workloads: { "crowd": (to: "shop/buy", rate: "20/s") }, // guess
)
"#;

/// An MCP client that has completed the initialisation handshake.
struct Assistant {
    server: Child,
    to: Option<ChildStdin>,
    from: BufReader<ChildStdout>,
    last_id: u64,
}

impl Assistant {
    fn new(scratch: &Scratch) -> Assistant {
        let mut command = scratch.command(&["mcp", "shop"]);
        let mut server = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let to = server.stdin.take();
        let from = BufReader::new(server.stdout.take().unwrap());
        let mut assistant = Assistant { server, to, from, last_id: 0 };
        let client = json!({ "name": "test", "version": "1" });
        let hello = json!({ "protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": client });
        assert_eq!(assistant.request("initialize", hello)["serverInfo"]["name"], "gameday");
        assistant.send(&json!({ "jsonrpc": "2.0", "method": "notifications/initialized" }));
        assistant
    }

    fn send(&mut self, message: &Value) {
        writeln!(self.to.as_mut().unwrap(), "{message}").unwrap();
    }

    fn request(&mut self, method: &str, params: Value) -> Value {
        self.last_id += 1;
        self.send(&json!({ "jsonrpc": "2.0", "id": self.last_id, "method": method, "params": params }));
        let mut line = String::new();
        self.from.read_line(&mut line).unwrap();
        let response: Value = serde_json::from_str(&line).unwrap();
        assert_eq!(response["id"], self.last_id, "{response:#}");
        response["result"].clone()
    }

    /// Calls a tool, and returns its output and whether it failed.
    fn call(&mut self, tool: &str, arguments: Value) -> (String, bool) {
        let result = self.request("tools/call", json!({ "name": tool, "arguments": arguments }));
        (result["content"][0]["text"].as_str().unwrap().to_owned(), result["isError"] == true)
    }
}

impl Drop for Assistant {
    fn drop(&mut self) {
        // Close the server's standard input, which makes it exit.
        self.to = None;
        let _ = self.server.wait();
    }
}

#[test]
fn an_assistant_writes_a_scenario_and_runs_it() {
    let scratch = Scratch::new("mcp-way", "shop/notes.txt", "");
    let mut assistant = Assistant::new(&scratch);
    let tools = assistant.request("tools/list", json!({}));
    let names: Vec<&str> =
        tools["tools"].as_array().unwrap().iter().map(|tool| tool["name"].as_str().unwrap()).collect();
    for name in [
        "run", "compare", "check", "explain", "list", "advise", "capacity", "audit", "review", "search", "import",
        "write",
    ] {
        assert!(names.contains(&name), "{name} in {names:?}");
    }
    assert!(!names.contains(&"mcp") && !names.contains(&"play") && !names.contains(&"reference"));

    let (output, failed) = assistant.call("write", json!({ "file": "shop.ron", "text": SHOP }));
    assert!(
        !failed && output.starts_with("shop.ron: ok, 1 warning\n") && output.contains("1 input is a placeholder"),
        "{output}"
    );
    let (output, failed) =
        assistant.call("run", json!({ "file": "shop.ron", "set": ["services.shop.workers=2"], "reps": 2 }));
    assert!(
        !failed && output.contains("1 input is a placeholder") && output.contains("Report  results/shop/report.html"),
        "{output}"
    );
    assert!(scratch.0.join("shop/results/shop/report.html").exists());
    let (output, failed) = assistant.call("run", json!({ "file": "shop.ron", "set": ["services.shop.worker=2"] }));
    assert!(failed && output.contains("did you mean `workers`?"), "{output}");
    let (output, failed) = assistant.call("run", json!({ "file": "shop.ron", "repetitions": 2 }));
    assert!(
        failed && output.contains("unknown argument `repetitions` for run; expected one of: file, seed, reps"),
        "{output}"
    );
}

#[test]
fn the_tools_and_arguments_of_the_last_release_are_accepted() {
    let scratch = Scratch::new("mcp-releases", "shop/shop.ron", SHOP);
    let mut assistant = Assistant::new(&scratch);

    for line in include_str!("../fixtures/mcp-arguments.txt").lines() {
        let words = Vec::from_iter(line.split(' '));
        // A call is refused for its first unknown argument. This one comes last, and keeps the tool from running.
        let arguments = words[2..].iter().chain(&["zzz"]).map(|name| (*name, Value::Null));
        let (output, _) = assistant.call(words[1], Value::from_iter(arguments));
        assert!(output.starts_with("unknown argument `zzz`"), "{}: {output}", words[0]);
    }
}

#[test]
fn an_assistant_reviews_a_change() {
    let compose =
        |replicas: u32| format!("services: {{web: {{image: shop, ports: ['80'], deploy: {{replicas: {replicas}}}}}}}");
    let scratch = Scratch::new("mcp-review", "shop/old.yaml", &compose(3));
    scratch.write("shop/new.yaml", &compose(1));
    let (output, _) = Assistant::new(&scratch).call("review", json!({ "files": ["old.yaml", "new.yaml"] }));
    assert!(output.contains("REGRESSION") && output.contains("new.yaml:1"), "{output}");
}

#[test]
fn an_assistant_audits_a_system() {
    let scratch = Scratch::new("mcp-audit", "shop/compose.yaml", "services: {web: {image: shop, ports: ['80']}}\n");
    let (output, _) = Assistant::new(&scratch).call("audit", json!({ "files": ["compose.yaml"] }));
    assert!(output.contains("is not restarted when it exits") && output.contains("unless-stopped"), "{output}");
}

#[test]
fn mcp_tools_cannot_write_outside_the_working_folder() {
    let scratch = Scratch::new("mcp-walls", "shop/shop.ron", SHOP);
    scratch.write("mine.ron", "mine");
    let mut assistant = Assistant::new(&scratch);
    let outside = scratch.0.join("mine.ron");
    for file in ["../mine.ron", "new/../../mine.ron", outside.to_str().unwrap()] {
        let (output, failed) = assistant.call("write", json!({ "file": file, "text": SHOP }));
        assert!(failed && output.contains("is outside the working folder"), "{file}: {output}");
    }
    let (output, failed) = assistant.call("run", json!({ "file": "shop.ron", "out": "../results" }));
    assert!(failed && output.contains("is outside the working folder"), "{output}");
    // A file name that looks like an option is still treated as a file name.
    let (output, failed) = assistant.call("run", json!({ "file": "--out=../results" }));
    assert!(failed && output.contains("--out=../results"), "{output}");
    #[cfg(target_os = "linux")]
    {
        fs::create_dir(scratch.0.join("theirs")).unwrap();
        std::os::unix::fs::symlink("../theirs", scratch.0.join("shop/results")).unwrap();
        let (output, failed) = assistant.call("run", json!({ "file": "shop.ron" }));
        assert!(failed && output.contains("ermission denied"), "{output}");
    }
    assert_eq!(fs::read_to_string(&outside).unwrap(), "mine");
    assert_eq!(fs::read_dir(&scratch.0).unwrap().count(), 2 + usize::from(cfg!(target_os = "linux")));
    assert!(fs::read_dir(scratch.0.join("theirs")).map_or(0, Iterator::count) == 0);
}

#[test]
fn an_mcp_import_follows_no_reference_outside_the_working_folder() {
    let manifest = "apiVersion: apps/v1\nkind: Deployment\nmetadata:\n  name: private\n";
    let scratch = Scratch::new("mcp-import", "outside/app.yaml", manifest);
    scratch.write("outside/compose.yaml", "services:\n  private: { image: a }\n");
    scratch.write("shop/overlay/kustomization.yaml", "resources: [../../outside/app.yaml]\n");
    scratch.write("shop/compose.yaml", "include: [../outside/compose.yaml]\nservices:\n  web: { image: a }\n");
    scratch.write("shop/k8s/web.yaml", &manifest.replace("private", "web"));
    #[cfg(unix)]
    std::os::unix::fs::symlink("../../outside/app.yaml", scratch.0.join("shop/k8s/link.yaml")).unwrap();
    let mut assistant = Assistant::new(&scratch);
    for input in ["overlay", "compose.yaml"].into_iter().chain(cfg!(unix).then_some("k8s")) {
        let (output, _) = assistant.call("import", json!({ "files": [input] }));
        assert!(output.contains("outside the working folder") && !output.contains("private"), "{input}: {output}");
    }
}
