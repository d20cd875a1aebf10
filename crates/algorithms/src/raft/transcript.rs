//! A human-readable transcript of the members' messages and actions.

use std::fmt::Write;

use sim_core::Time;

use super::configuration::{Configuration, MemberId};
use super::group::{Host, Watch};
use super::journal::Loss;
use super::log::Term;
use super::member::{Input, Member, Output, Role};

/// An observer that records a group's events as text.
#[derive(Clone, Debug, Default)]
pub struct Transcript {
    lines: String,
    /// The last recorded role, term and configuration of each member.
    known: Vec<Option<(Role, Term, Configuration)>>,
    /// Whether the transcript includes heartbeats and heartbeat responses.
    pub heartbeats: bool,
}

impl Transcript {
    /// Returns the text recorded since the last call.
    pub fn take(&mut self) -> String {
        std::mem::take(&mut self.lines)
    }

    fn line(&mut self, now: Time, id: MemberId, what: std::fmt::Arguments<'_>) {
        let ms = now.as_nanos() as f64 / 1e6;
        writeln!(self.lines, "{ms:>10.3} {id} {what}").expect("writing to a String cannot fail");
    }
}

impl Watch for Transcript {
    fn before(&mut self, now: Time, member: &Member, input: &Input<'_>) {
        let id = member.id();
        match input {
            Input::Start => self.line(now, id, format_args!("starts")),
            Input::Message(from, message) if self.heartbeats || !message.body.is_heartbeat() => {
                self.line(now, id, format_args!("<- {from} {message}"));
            }
            Input::Synced(_) => self.line(now, id, format_args!("has its disk in sync up to {}", member.log().last())),
            _ => {}
        }
    }

    fn after(&mut self, now: Time, hosts: &[Host], id: MemberId, outputs: &[Output]) {
        let member = hosts[id.index()].member();
        self.known.resize(hosts.len(), None);
        let role = member.role();
        let term = member.term();
        let configuration = *member.configuration();
        let known = self.known[id.index()].replace((role, term, configuration));
        if known.is_none_or(|known| (known.0, known.1) != (role, term)) {
            self.line(now, id, format_args!("is {role:?} in term {term}"));
        }
        if known.is_some_and(|known| known.2 != configuration) {
            self.line(now, id, format_args!("goes by {configuration}"));
        }
        for output in outputs {
            match output {
                Output::Apply(index) => self.line(now, id, format_args!("commits up to {index}")),
                Output::Restore(snapshot) if snapshot.last.index > 0 => {
                    self.line(now, id, format_args!("restores the state after {}", snapshot.last));
                }
                Output::Readable(read) => self.line(now, id, format_args!("answers read {read}")),
                Output::ReadRefused(read) => self.line(now, id, format_args!("refuses read {read}")),
                Output::Refused(command, Some(leader)) => {
                    self.line(now, id, format_args!("refuses command {command}: ask {leader}"));
                }
                Output::Refused(command, None) => self.line(now, id, format_args!("refuses command {command}")),
                Output::ReconfigureRefused => self.line(now, id, format_args!("refuses to change the members")),
                _ => {}
            }
        }
    }

    fn crashed(&mut self, now: Time, member: &Member, loss: Loss) {
        self.known[member.id().index()] = None;
        self.line(now, member.id(), format_args!("dies ({loss:?}), its log ends at {}", member.log().last()));
    }
}
