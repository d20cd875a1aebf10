//! The language server behind `gameday lsp`. See docs/guides/editors.md.
//!
//! Diagnostics are those of `gameday check`. Completion, hover and definitions must work while a file is not valid, so
//! they use a scanner that accepts any text (`tokens`). Messages follow version 3.17 of the Language Server Protocol.
//!
//! This crate is internal to gameday.

mod completion;
mod diagnostics;
mod documents;
mod names;
mod schema;
mod tokens;
mod uri;

use std::collections::BTreeSet;
use std::io;
use std::sync::LazyLock;

use gameday_loader::text::Source;
use gameday_syntax::tree::Item;
use lsp_server::{Connection, ErrorCode, Message, Notification, Request, Response};
use serde_json::{Value, json};

use self::documents::Documents;
use self::schema::Schema;

/// Serves one editor on standard input and output, until it exits.
///
/// # Errors
///
/// If the editor breaks the protocol or closes the connection.
pub fn serve() -> io::Result<()> {
    let (connection, threads) = Connection::stdio();
    let capabilities = json!({
        "textDocumentSync": { "openClose": true, "change": 1, "save": true },
        "completionProvider": { "triggerCharacters": ["\"", "(", "/"] },
        "hoverProvider": true,
        "definitionProvider": true,
        "documentFormattingProvider": true,
        "codeActionProvider": { "codeActionKinds": ["quickfix"] },
    });
    connection.initialize(capabilities).map_err(io::Error::other)?;
    let mut server = Server { documents: Documents::default(), schema: Schema::new(), stale: BTreeSet::new() };
    let send = |message: Message| connection.sender.send(message).map_err(io::Error::other);
    while let Ok(message) = connection.receiver.recv() {
        match message {
            Message::Request(request) if request.method == "shutdown" => {
                send(Response::new_ok(request.id, Value::Null).into())?;
                // The connection ends with the notification `exit`. Other notifications no longer matter.
                for message in &connection.receiver {
                    if let Message::Request(Request { id, .. }) = message {
                        let reason = "the server has been shut down".to_owned();
                        send(Response::new_err(id, ErrorCode::InvalidRequest as i32, reason).into())?;
                    }
                }
                drop(connection);
                return threads.join();
            }
            Message::Request(request) => send(server.respond(request).into())?,
            Message::Notification(notification) => server.notice(&notification),
            Message::Response(_) => {}
        }
        // While the user types, only the last version of a file is worth checking.
        while connection.receiver.is_empty()
            && let Some(uri) = server.stale.pop_first()
        {
            let found = json!({ "uri": uri, "diagnostics": diagnostics::of(&server.documents, &uri) });
            send(Notification::new("textDocument/publishDiagnostics".to_owned(), found).into())?;
        }
    }
    Err(io::Error::other("the editor left without a shutdown request"))
}

/// Computes what completion and hover need at the byte `offset` of `text`, without reading any file. For fuzzing.
pub fn inspect(text: &str, offset: usize) {
    static SCHEMA: LazyLock<Schema> = LazyLock::new(Schema::new);
    if let Some(place) = tokens::at(text, offset) {
        SCHEMA.expected(&place.frames);
        names::kinds(&place.frames);
    }
    tokens::scan(text, usize::MAX, &mut |_, _| {});
}

struct Server {
    documents: Documents,
    schema: Schema,
    /// The documents whose diagnostics are out of date.
    stale: BTreeSet<String>,
}

impl Server {
    fn notice(&mut self, Notification { method, params }: &Notification) {
        let Some(uri) = params["textDocument"]["uri"].as_str() else { return };
        let last_change = params["contentChanges"].as_array().and_then(|changes| changes.last());
        match (method.as_str(), last_change.unwrap_or(&params["textDocument"])["text"].as_str()) {
            ("textDocument/didOpen" | "textDocument/didChange", Some(text)) => self.documents.put(uri, text),
            ("textDocument/didClose", _) => self.documents.close(uri),
            ("textDocument/didSave", _) => {}
            _ => return,
        }
        let dependents = self.documents.all().filter(|document| document.text.contains("extends"));
        self.stale.extend(dependents.map(|document| document.uri.clone()).chain([uri.to_owned()]));
    }

    fn respond(&self, Request { id, method, params }: Request) -> Response {
        let document = params["textDocument"]["uri"].as_str().and_then(|uri| self.documents.get(uri));
        let at = document.map(|document| (document, document.offset(&params["position"])));
        let result = match method.as_str() {
            "textDocument/completion" => at.map(|at| completion::items(&self.schema, &self.documents, at)),
            "textDocument/hover" => at.and_then(|at| completion::hover(&self.schema, at)),
            "textDocument/definition" => at.and_then(|at| names::definition(&self.documents, at)),
            "textDocument/codeAction" => document.map(|own| diagnostics::fixes(own, &params["context"]["diagnostics"])),
            "textDocument/formatting" => document.and_then(|document| {
                let text = Item::parse(&Source::new("", &document.text)).ok()?.file_like(&document.text);
                let edit = json!({ "range": document.range(0..document.text.len()), "newText": text });
                Some(json!(Vec::from_iter((text != document.text).then_some(edit))))
            }),
            _ => return Response::new_err(id, ErrorCode::MethodNotFound as i32, format!("unknown method {method}")),
        };
        Response::new_ok(id, result.unwrap_or(Value::Null))
    }
}
