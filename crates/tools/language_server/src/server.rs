//! The session with a client: its life cycle, and the dispatch of its messages.

use std::io::{self, Write};
use std::sync::mpsc::{Receiver, TryRecvError};

use gen_lsp_types::{
    CodeActionRequest, CodeActionResponse, CompletionRequest, CompletionResponse, Definition,
    DefinitionRequest, DefinitionResponse, Diagnostic, DiagnosticSeverity, DidChangeTextDocumentNotification,
    DidCloseTextDocumentNotification, DidOpenTextDocumentNotification, DidSaveTextDocumentNotification,
    DocumentFormattingRequest, ExitNotification, HoverRequest, InitializeRequest, LspNotificationMethod,
    LspRequestMethod, MessageType, Notification as NotificationType, PublishDiagnosticsNotification,
    PublishDiagnosticsParams, Request as RequestType, ShowMessageNotification, ShowMessageParams,
    ShutdownRequest, TextDocumentContentChangeEvent, Uri,
};
use lsp_server::{ErrorCode, Message, Notification, Request, Response};
use serde_json::{Value, json};

use crate::transport::Frame;
use crate::workspace::Workspace;
use crate::{Exit, Options};

/// The `TextDocumentSyncKind` with which every change contains the whole text. A lost change then cannot
/// corrupt the server's copy.
const FULL_SYNC: u8 = 1;

/// The state of a session.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Uninitialized,
    Running,
    ShutDown,
}

/// The error of a request.
struct Failure(ErrorCode, &'static str);

pub(crate) struct Server<'a> {
    output: &'a mut dyn Write,
    version: &'static str,
    phase: Phase,
    supports_snippets: bool,
    workspace: Workspace,
}

impl<'a> Server<'a> {
    pub fn new(options: Options, output: &'a mut dyn Write) -> Self {
        Self {
            output,
            version: options.version,
            phase: Phase::Uninitialized,
            supports_snippets: false,
            workspace: Workspace::new(options),
        }
    }

    /// Handles messages until the client exits.
    pub fn run(mut self, inbox: &Receiver<io::Result<Frame>>) -> io::Result<Exit> {
        while let Some(frame) = self.next_frame(inbox)? {
            match frame {
                Frame::Message(Message::Request(request)) => self.respond(request)?,
                Frame::Message(Message::Notification(notification)) => {
                    if notification.method == ExitNotification::METHOD.as_str() {
                        break;
                    }
                    self.handle_notification(notification)?;
                }
                // The server sends no requests.
                Frame::Message(Message::Response(_)) => {}
                Frame::Unreadable => self.skip_unreadable()?,
            }
        }

        Ok(if self.phase == Phase::ShutDown { Exit::Orderly } else { Exit::Abrupt })
    }

    /// Waits for the next frame, and publishes diagnostics while none is waiting.
    fn next_frame(&mut self, inbox: &Receiver<io::Result<Frame>>) -> io::Result<Option<Frame>> {
        loop {
            match inbox.try_recv() {
                Ok(frame) => return frame.map(Some),
                Err(TryRecvError::Disconnected) => return Ok(None),
                Err(TryRecvError::Empty) => {}
            }

            match self.workspace.next_diagnostics() {
                Some(diagnostics) => self.notify::<PublishDiagnosticsNotification>(diagnostics)?,
                None => return inbox.recv().ok().transpose(),
            }
        }
    }

    fn respond(&mut self, request: Request) -> io::Result<()> {
        let Request { id, method, params } = request;
        let result = match (self.phase, LspRequestMethod::from(method.as_str())) {
            (Phase::Uninitialized, InitializeRequest::METHOD) => Ok(self.initialize(&params)),
            (Phase::Uninitialized, _) => {
                Err(Failure(ErrorCode::ServerNotInitialized, "send initialize first"))
            }
            (Phase::Running, ShutdownRequest::METHOD) => {
                self.phase = Phase::ShutDown;
                self.workspace.clear();
                Ok(Value::Null)
            }
            (Phase::Running, method) => self.handle_request(method, params),
            (Phase::ShutDown, _) => Err(Failure(ErrorCode::InvalidRequest, "the server has been shut down")),
        };

        let response = match result {
            Ok(result) => Response::new_ok(id, result),
            Err(Failure(code, message)) => Response::new_err(id, code as i32, message.to_owned()),
        };
        Message::from(response).write(&mut self.output)
    }

    /// Returns the server's capabilities. Only one of the client's is read, so that unknown or malformed ones
    /// cannot prevent a session.
    fn initialize(&mut self, params: &Value) -> Value {
        let snippet_support =
            params.pointer("/capabilities/textDocument/completion/completionItem/snippetSupport");
        self.supports_snippets = snippet_support == Some(&Value::Bool(true));
        self.phase = Phase::Running;

        json!({
            "serverInfo": { "name": "collector", "version": self.version },
            "capabilities": {
                "positionEncoding": "utf-16",
                "textDocumentSync": { "openClose": true, "change": FULL_SYNC, "save": true },
                "completionProvider": { "triggerCharacters": [".", "[", "\""] },
                "hoverProvider": true,
                "definitionProvider": true,
                "documentFormattingProvider": true,
                "codeActionProvider": { "codeActionKinds": ["quickfix"] },
            },
        })
    }

    fn handle_request(&self, method: LspRequestMethod<'_>, params: Value) -> Result<Value, Failure> {
        let workspace = &self.workspace;
        match method {
            CompletionRequest::METHOD => call::<CompletionRequest>(params, |params| {
                let at = params.text_document_position_params;
                let list = workspace.complete(&at.text_document.uri, at.position, self.supports_snippets);
                list.map(CompletionResponse::CompletionList)
            }),
            HoverRequest::METHOD => call::<HoverRequest>(params, |params| {
                let at = params.text_document_position_params;
                workspace.hover(&at.text_document.uri, at.position)
            }),
            DefinitionRequest::METHOD => call::<DefinitionRequest>(params, |params| {
                let at = params.text_document_position_params;
                let location = workspace.definition(&at.text_document.uri, at.position)?;
                Some(DefinitionResponse::Definition(Definition::Location(location)))
            }),
            DocumentFormattingRequest::METHOD => call::<DocumentFormattingRequest>(params, |params| {
                workspace.format(&params.text_document.uri)
            }),
            CodeActionRequest::METHOD => call::<CodeActionRequest>(params, |params| {
                let actions = workspace.quick_fixes(&params.text_document.uri, params.range)?;
                Some(actions.into_iter().map(CodeActionResponse::CodeAction).collect())
            }),
            _ => Err(Failure(ErrorCode::MethodNotFound, "the method is not supported")),
        }
    }

    fn handle_notification(&mut self, notification: Notification) -> io::Result<()> {
        if self.phase != Phase::Running {
            return Ok(());
        }

        let Notification { method, params } = notification;
        match LspNotificationMethod::from(method.as_str()) {
            DidOpenTextDocumentNotification::METHOD => {
                let Some(params) = decode::<DidOpenTextDocumentNotification>(params) else {
                    return self.skip_unreadable();
                };
                let document = params.text_document;
                self.set_text(document.uri, document.version, document.text)
            }
            DidChangeTextDocumentNotification::METHOD => {
                let Some(mut params) = decode::<DidChangeTextDocumentNotification>(params) else {
                    return self.skip_unreadable();
                };
                let document = params.text_document;
                match params.content_changes.pop() {
                    Some(TextDocumentContentChangeEvent::TextDocumentContentChangeWholeDocument(change)) => {
                        self.set_text(document.text_document_identifier.uri, document.version, change.text)
                    }
                    Some(_) => self.skip_unreadable(),
                    None => Ok(()),
                }
            }
            DidSaveTextDocumentNotification::METHOD => {
                if let Some(params) = decode::<DidSaveTextDocumentNotification>(params) {
                    self.workspace.reread_directory(&params.text_document.uri);
                }
                Ok(())
            }
            DidCloseTextDocumentNotification::METHOD => {
                let Some(params) = decode::<DidCloseTextDocumentNotification>(params) else { return Ok(()) };
                let uri = params.text_document.uri;
                self.workspace.close(&uri);
                self.notify::<PublishDiagnosticsNotification>(PublishDiagnosticsParams::new(
                    uri,
                    None,
                    Vec::new(),
                ))
            }
            _ => Ok(()),
        }
    }

    fn set_text(&mut self, uri: Uri, version: i32, text: String) -> io::Result<()> {
        let Err(rejection) = self.workspace.set_text(&uri, version, text) else { return Ok(()) };

        let diagnostic = Diagnostic {
            severity: Some(DiagnosticSeverity::Information),
            message: rejection.message().into(),
            ..Diagnostic::default()
        };
        self.notify::<PublishDiagnosticsNotification>(PublishDiagnosticsParams::new(
            uri,
            Some(version),
            vec![diagnostic],
        ))
    }

    /// Handles a message that could not be read. It may have been a change, and formatting an outdated text
    /// would undo the user's edits.
    fn skip_unreadable(&mut self) -> io::Result<()> {
        self.workspace.clear();

        let message = "collector skipped a message that is invalid or too large; files are checked again after \
                       their next change";
        self.notify::<ShowMessageNotification>(ShowMessageParams {
            kind: MessageType::Warning,
            message: message.to_owned(),
        })
    }

    fn notify<N: NotificationType>(&mut self, params: N::Params) -> io::Result<()> {
        Message::from(Notification::new(N::METHOD.to_string(), params)).write(&mut self.output)
    }
}

/// Decodes the parameters of a request, and encodes the result of its handler.
fn call<R: RequestType>(
    params: Value,
    handler: impl FnOnce(R::Params) -> R::Result,
) -> Result<Value, Failure> {
    let params = serde_json::from_value(params)
        .map_err(|_| Failure(ErrorCode::InvalidParams, "invalid parameters"))?;
    serde_json::to_value(handler(params)).map_err(|_| Failure(ErrorCode::InternalError, "invalid result"))
}

fn decode<N: NotificationType>(params: Value) -> Option<N::Params> {
    serde_json::from_value(params).ok()
}
