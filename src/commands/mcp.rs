//! `gameday mcp`: a Model Context Protocol server on standard input and output, with one tool per subcommand.
//!
//! Tools are derived from the command-line definition, so a new subcommand becomes a tool automatically. Each call runs
//! the binary as a child process. The child's output is the tool result, and its progress is forwarded as
//! notifications. Cancelling the call kills the child.
//!
//! Every path in a call must be inside the working folder. On Linux, the Landlock sandbox also blocks all writes
//! outside that folder. Without Landlock, a symbolic link that points outside the folder is rejected only if the call
//! names it. `import` also refuses links, includes, charts and Kustomize bases that point outside the folder.

mod tools;

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Stdio;
use std::{env, fs};

use anyhow::Context;
use gameday_files::paths::canonical;
use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, ContentBlock, Implementation, ListToolsResult,
    PaginatedRequestParams, ProgressNotificationParam, ServerCapabilities, ServerConfig,
};
use rmcp::service::RequestContext;
use rmcp::{ErrorData, RoleServer, ServerHandler, ServiceExt};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::Command;

use self::tools::Call;
use crate::args::McpArgs;
use crate::console::Console;
use crate::exit::Exit;
use crate::progress;

/// The instructions that the client receives when it connects.
const INSTRUCTIONS: &str = "gameday is a deterministic discrete-event simulator for capacity planning and chaos \
engineering. It reports latency, error rate and SLO compliance, finds the root cause of incidents and ranks fixes. \
Start with `import` to convert manifests, or `new` to get a template. `list` names everything that a scenario can \
contain, and shows the fields of any item. `write` saves a scenario and validates it. End each line that contains an \
assumed value with `// guess`, so that the results report it as a placeholder. Then `run` the scenario, `compare` \
variants with `set`, or call `advise` to rank fixes. Report metrics with their confidence intervals, and give the \
path of the HTML report.";

pub(crate) fn mcp(args: &McpArgs, console: &Console) -> anyhow::Result<Exit> {
    let cannot = || format!("cannot use {} as the working folder", args.folder.display());
    let folder = canonical(&args.folder).with_context(cannot)?;
    env::set_current_dir(&folder).with_context(cannot)?;
    confine(&folder)?;
    console.detail(&format!("working folder: {}", folder.display()));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let program = env::current_exe()?;
        McpServer { program, folder }.serve(rmcp::transport::stdio()).await?.waiting().await?;
        anyhow::Ok(())
    })?;
    Ok(Exit::Pass)
}

/// Restricts this process and its children to writing inside `folder`.
#[cfg(target_os = "linux")]
fn confine(folder: &std::path::Path) -> anyhow::Result<()> {
    use landlock::{ABI, AccessFs, Ruleset, RulesetAttr, RulesetCreatedAttr, path_beneath_rules};
    let writing = AccessFs::from_write(ABI::V3);
    let rules = path_beneath_rules([folder, "/dev/null".as_ref()], writing);
    // This is best effort: older kernels support only part of Landlock, or none.
    Ruleset::default().handle_access(writing)?.create()?.add_rules(rules)?.restrict_self()?;
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn confine(_: &std::path::Path) -> anyhow::Result<()> {
    Ok(())
}

/// The MCP server for one client.
struct McpServer {
    program: PathBuf,
    folder: PathBuf,
}

impl ServerHandler for McpServer {
    fn get_info(&self) -> ServerConfig {
        ServerConfig::new(ServerCapabilities::builder().enable_tools().build())
            .with_server_info(Implementation::new("gameday", env!("CARGO_PKG_VERSION")))
            .with_instructions(INSTRUCTIONS)
    }

    async fn list_tools(
        &self,
        _: Option<PaginatedRequestParams>,
        _: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        Ok(ListToolsResult::with_all_items(tools::all()))
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let arguments = request.arguments.unwrap_or_default();
        let result = match Call::new(&request.name, &arguments, &self.folder) {
            Ok(Call::Subcommand(argv)) => self.run(&argv, &context).await,
            Ok(Call::Write { file, text }) => {
                let written = file.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(&file, text));
                match written.with_context(|| format!("cannot write {}", file.display())) {
                    Ok(()) => self.run(&["check".into(), "--".into(), file.into()], &context).await,
                    Err(error) => Err(error),
                }
            }
            Err(error) => Err(error),
        };
        let answer = |text: String| vec![ContentBlock::text(text)];
        Ok(match result {
            Ok((text, true)) => CallToolResult::success(answer(text)).into(),
            Ok((text, false)) => CallToolResult::error(answer(text)).into(),
            Err(error) => CallToolResult::error(answer(format!("{error:#}"))).into(),
        })
    }
}

impl McpServer {
    /// Runs gameday with the given arguments. Returns its output, and whether the command completed. A command with a
    /// failed check counts as completed.
    async fn run(&self, argv: &[OsString], context: &RequestContext<RoleServer>) -> anyhow::Result<(String, bool)> {
        let mut child = Command::new(&self.program)
            .args(["--color", "never"])
            .args(argv)
            .env("COLUMNS", "120")
            .env(progress::JSON_VARIABLE, "1")
            .env(gameday_repository::boundary::BOUNDARY_VARIABLE, &self.folder)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let (mut output, errors) =
            child.stdout.take().zip(child.stderr.take()).context("cannot capture the output of the subcommand")?;
        let mut text = String::new();
        let mut notes = Vec::new();
        let listen = async {
            let mut lines = BufReader::new(errors).lines();
            while let Some(line) = lines.next_line().await? {
                match (progress::parse_json_line(&line), context.meta.get_progress_token()) {
                    (None, _) => notes.push(line),
                    (Some(_), None) => {}
                    (Some((done, message)), Some(token)) => {
                        let notification =
                            ProgressNotificationParam::new(token, done).with_total(100.0).with_message(message.trim());
                        // Ignore a failure to send the progress notification, because it does not affect the tool's
                        // result.
                        let _ = context.peer.notify_progress(notification).await;
                    }
                }
            }
            anyhow::Ok(())
        };
        let all = async { tokio::try_join!(async { Ok(output.read_to_string(&mut text).await?) }, listen) };
        tokio::select! {
            read = all => read.map(|_| ())?,
            () = context.ct.cancelled() => anyhow::bail!("cancelled"),
        }
        let code = child.wait().await?.code().unwrap_or(Exit::Failure as i32);
        if !notes.is_empty() {
            text.push_str(&format!("\n{}\n", notes.join("\n")));
        }
        let is_complete = [Exit::Pass, Exit::Regression, Exit::CheckFailed].iter().any(|exit| *exit as i32 == code);
        Ok((text, is_complete))
    }
}
