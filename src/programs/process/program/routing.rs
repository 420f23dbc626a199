//! Routes messages between a program and other nodes, clients and services.
//!
//! *Service* has two meanings here. In `Protocol::Service`, the program itself is a service on
//! tokio. `SERVICES` are Maelstrom's stores, such as `lin-kv`, which elara plays.

use elara_base::node::context::Context;
use elara_base::node::script::RETURNED;
use elara_base::node::{Reply, ReplyToken, Request};
use elara_base::system::SERVICE_CALLED;
use elara_workloads::messages;

use crate::assertions::GREETING;
use crate::claims::{self, Report};
use crate::operations::ServiceInput;
use crate::program::setup::{Stage, is_setup_client};
use crate::program::{Program, ProgramMessage, Timer};
use crate::protocol::{ELARA, LINE_BYTES_MAX, Message, excerpt, replies};
use crate::services::SERVICES;

/// The number of a client with this name.
fn client_of(name: &str) -> Option<u32> {
    name.strip_prefix('c')?.parse().ok()
}

impl Program {
    /// Writes a message to the program, and runs it.
    pub(super) fn deliver(&mut self, message: &Message, ctx: &mut Context<'_, Self>) {
        let id = self.shared.borrow_mut().next_message_id();
        self.take_turn(Some(&message.line(id)), ctx);
    }

    /// Passes the request of a client to the program.
    pub(super) fn serve(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        assert_eq!(self.stage.get(), Stage::Serving, "requests wait for the setup");
        let Request { id, token, operation } = request;
        if self.is_service() {
            self.tell(&ServiceInput::Request(token.client, token.attempt, id, operation));
            return self.take_turn(None, ctx);
        }

        let mut body = messages::request(&operation);
        body["msg_id"] = token.attempt.into();
        // In a token, the clients are numbered after the nodes.
        let client = format!("c{}", token.client - ctx.cluster_size() as u32);

        self.shared.borrow_mut().expect_reply(token, ctx.id(), operation);
        self.deliver(&Message::new(client, self.settings.names.name(ctx.id()), &body), ctx);
    }

    /// Handles a line of standard output: a claim, a message or a line of the log. An error says
    /// how the program has broken the protocol.
    pub(super) fn handle_line(
        &mut self,
        line: &str,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), String> {
        if line.len() > LINE_BYTES_MAX {
            let limit = LINE_BYTES_MAX >> 20;
            return Err(format!(
                "wrote a line of more than {limit} MiB to standard output: {}",
                excerpt(line)
            ));
        }

        let is_service = self.is_service();
        if is_service && self.handle_service_line(line, ctx)? {
            return Ok(());
        }

        match Message::parse(line) {
            Ok(message) if message.destination == ELARA => {
                message.check_readable()?;
                let report = claims::report(&message.body())
                    .map_err(|why| format!("sent elara a wrong claim: {why}"))?;
                match report {
                    Some(Report::Claim(claim)) => ctx.claim(claim),
                    Some(Report::CoveragePoint(RETURNED)) if is_service => self.on_return(ctx),
                    Some(Report::CoveragePoint(name)) => ctx.cover(name),
                    None => {}
                }
            }
            Ok(message) if is_service && is_setup_client(&message.destination) => {
                self.on_setup_reply(&message, ctx)?;
            }
            // The lines before the setup are those of the test harness.
            _ if is_service && self.stage.get() == Stage::InitSent => {}
            // Any program may print the greeting of the Antithesis SDK.
            _ if is_service || line.starts_with(GREETING) => ctx.log(line),
            Ok(message) => {
                self.check_source(&message, ctx.cluster_size())?;
                self.route(message, ctx)?;
            }
            Err(why) => {
                let line = excerpt(line);
                return Err(format!(
                    "wrote a line that is not a message ({why}); write other text to standard \
                     error: {line}"
                ));
            }
        }
        Ok(())
    }

    /// Checks that the sender of a message exists. As in Maelstrom, a program may pass a message on
    /// in the name of another sender.
    fn check_source(&self, Message { source, .. }: &Message, nodes: usize) -> Result<(), String> {
        let exists =
            self.settings.names.node(source, nodes).is_some() || client_of(source).is_some();
        if exists || SERVICES.contains(&source.as_str()) {
            return Ok(());
        }
        Err(format!(
            "sent a message whose `src` is \"{}\"; it must be the `node_id` from `init`",
            excerpt(source)
        ))
    }

    /// Sends a message to a node, a service or a client.
    fn route(&mut self, message: Message, ctx: &mut Context<'_, Self>) -> Result<(), String> {
        let destination = &*message.destination;
        if let Some(node) = self.settings.names.node(destination, ctx.cluster_size()) {
            ctx.send(node, ProgramMessage::Line(Box::new(message)));
            return Ok(());
        }

        message.check_readable()?;
        if SERVICES.contains(&destination) {
            ctx.cover(SERVICE_CALLED);
            self.send_delayed(message, ctx);
        } else if is_setup_client(destination) {
            self.on_setup_reply(&message, ctx)?;
        } else if let Some(client) = client_of(destination) {
            self.reply(client, &message, ctx);
        } else {
            return Err(format!(
                "sent a message to \"{}\", which is no node, client or service",
                excerpt(destination)
            ));
        }
        Ok(())
    }

    /// Handles a message to a client. Any node may answer a request. As in Maelstrom, a client
    /// ignores all messages but the first reply.
    fn reply(&mut self, client: u32, message: &Message, ctx: &mut Context<'_, Self>) {
        let body = message.body();
        let Some(attempt) = body["in_reply_to"].as_u64() else {
            return self.note_stray_reply(message);
        };

        let token =
            ReplyToken { client: client.saturating_add(ctx.cluster_size() as u32), attempt };
        let operation = self.shared.borrow_mut().take_request(token);
        let Some(operation) = operation else { return self.note_stray_reply(message) };

        let reply = replies::decode(&operation, message, &body)
            .unwrap_or_else(|why| replies::report_malformed(&why, ctx.machine()));
        self.answer(token, reply, ctx);
    }

    /// Sends a reply to a client. An error's text is kept for the report, because clients retry
    /// after some errors and then record only a timeout.
    pub(super) fn answer(&mut self, token: ReplyToken, reply: Reply, ctx: &mut Context<'_, Self>) {
        self.guest.output.add_reply(&reply);
        ctx.reply(token, reply);
    }

    /// Remembers a message that a client ignores. It may be the reason why the program seems
    /// silent.
    pub(super) fn note_stray_reply(&mut self, message: &Message) {
        self.stray_reply = Some(message.clone());
    }

    /// Sends a message to a service or its response back, with a delay.
    fn send_delayed(&mut self, message: Message, ctx: &mut Context<'_, Self>) {
        self.sent += 1;
        self.in_flight.insert(self.sent, message);
        let (shortest, longest) = self.settings.service_delay;
        let delay = ctx.random().duration(shortest, longest);
        ctx.set_timer(Timer::Arrival(self.sent), delay);
    }

    /// Ends the delay of the message with this number from `send_delayed`. A request is executed by
    /// its service, and a response goes to its receiver.
    pub(super) fn on_arrival(&mut self, number: u64, ctx: &mut Context<'_, Self>) {
        let message = self.in_flight.remove(&number).expect("each message has one timer");
        if message.destination == self.settings.names.name(ctx.id()) {
            return self.deliver(&message, ctx);
        }
        if !SERVICES.contains(&&*message.destination) {
            // The program has sent its request in the name of another sender.
            return self.route(message, ctx).unwrap_or_else(|breach| self.reject(&breach, ctx));
        }

        let request = message.body();
        let Message { source, destination, .. } = message;
        let response =
            self.shared.borrow_mut().services.handle(&destination, &source, &request, ctx.random());
        // A service does not answer another one.
        if !SERVICES.contains(&&*source) {
            self.send_delayed(Message::new(destination, source, &response), ctx);
        }
    }
}
