//! A game on `ggrs`, which predicts the inputs of remote players and rolls back when it was wrong.
//! The first player also serves a spectator. The state of the game is a hash of all inputs.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use elara::prelude::*;
use ggrs::{
    DesyncDetection, GgrsError, GgrsEvent, GgrsRequest, Message, NonBlockingSocket, P2PSession,
    PlayerType, SessionBuilder, SpectatorSession,
};

const FRAME: Duration = Duration::from_millis(33);

#[derive(Debug)]
struct Game;

impl ggrs::Config for Game {
    type Input = u8;
    #[cfg(not(feature = "ggrs-before-0-12"))]
    type InputPredictor = ggrs::PredictRepeatLast;
    type State = u64;
    type Address = NodeId;
}

#[derive(Clone, Debug)]
struct Packet {
    kind: Kind,
    message: Message,
}

/// The variant of a message's body, which is private.
#[derive(Clone)]
struct Kind(String);

impl std::fmt::Debug for Kind {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl Packet {
    fn of(message: Message) -> Self {
        let text = format!("{message:?}");
        let (_, body) = text.split_once("body: ").expect("a message has a body");
        Self { kind: Kind(body.chars().take_while(char::is_ascii_alphabetic).collect()), message }
    }
}

#[derive(Clone, Default)]
struct Socket {
    received: Rc<RefCell<Vec<(NodeId, Message)>>>,
    sent: Rc<RefCell<Vec<(NodeId, Packet)>>>,
}

impl NonBlockingSocket<NodeId> for Socket {
    fn send_to(&mut self, message: &Message, to: &NodeId) {
        self.sent.borrow_mut().push((*to, Packet::of(message.clone())));
    }

    fn receive_all_messages(&mut self) -> Vec<(NodeId, Message)> {
        self.received.take()
    }
}

/// Some methods of the builder return a `Result` only in some releases.
trait Built {
    fn built(self) -> SessionBuilder<Game>;
}

impl Built for SessionBuilder<Game> {
    fn built(self) -> Self {
        self
    }
}

impl Built for Result<SessionBuilder<Game>, GgrsError> {
    fn built(self) -> SessionBuilder<Game> {
        self.expect("the setting is valid")
    }
}

enum Session {
    Player(Box<P2PSession<Game>>),
    Spectator(Box<SpectatorSession<Game>>),
}

impl Session {
    fn new(config: &NodeConfig, socket: Socket) -> Self {
        let players = config.nodes_of("player");
        let mut builder = SessionBuilder::new()
            .with_num_players(players.len())
            .built()
            .with_fps(30)
            .built()
            // Players that have given each other up play different games.
            .with_disconnect_timeout(Duration::from_secs(86_400));
        if !players.contains(&config.id()) {
            builder = builder.with_catchup_speed(config.limit("catch-up") as usize).built();
            return Self::Spectator(Box::new(builder.start_spectator_session(players[0], socket)));
        }

        let interval = config.limit("checksum-interval") as u32;
        builder = builder
            .with_max_prediction_window(1 + config.limit("prediction") as usize)
            .built()
            .with_input_delay(config.limit("input-delay") as usize - 1)
            .with_sparse_saving_mode(config.is_on("sparse-saving"));
        if config.is_on("desync-detection") {
            builder = builder.with_desync_detection_mode(DesyncDetection::On { interval });
        }
        for (handle, &player) in players.iter().enumerate() {
            let is_local = player == config.id();
            let kind = if is_local { PlayerType::Local } else { PlayerType::Remote(player) };
            builder = builder.add_player(kind, handle).built();
        }
        if config.id() == players[0] {
            let spectator = PlayerType::Spectator(config.nodes_of("spectator")[0]);
            builder = builder.add_player(spectator, players.len()).built();
        }
        Self::Player(Box::new(builder.start_p2p_session(socket).expect("all players are there")))
    }
}

struct Peer {
    session: Session,
    socket: Socket,
    input: u8,
    /// The state at the start of each frame.
    states: Vec<u64>,
    /// So many of them depend on no prediction.
    confirmed: usize,
    /// ggrs gives up a spectator that lags too far.
    has_lost_spectator: bool,
    /// The first frame for which ggrs has reported different checksums.
    desync: Option<usize>,
}

impl Peer {
    fn new(config: &NodeConfig) -> Self {
        let socket = Socket::default();
        Self {
            session: Session::new(config, socket.clone()),
            socket,
            input: 0,
            states: vec![0],
            confirmed: 1,
            has_lost_spectator: false,
            desync: None,
        }
    }

    fn advance(&mut self, id: NodeId) -> Result<(), GgrsError> {
        let (requests, confirmed) = match &mut self.session {
            Session::Player(session) => {
                session.add_local_input(id.index(), self.input)?;
                (session.advance_frame()?, (session.confirmed_frame() + 2) as usize)
            }
            Session::Spectator(session) => (session.advance_frame()?, usize::MAX),
        };

        for request in requests {
            let state = *self.states.last().expect("the first state stays");
            match request {
                GgrsRequest::SaveGameState { cell, frame } => {
                    assert_eq!(frame as usize + 1, self.states.len(), "it saves another frame");
                    cell.save(frame, Some(state), Some(state.into()));
                }
                GgrsRequest::LoadGameState { cell, frame } => {
                    self.states.truncate(frame as usize);
                    self.states.push(cell.load().expect("the frame was saved"));
                }
                GgrsRequest::AdvanceFrame { inputs } => {
                    let mix = |state: u64, input| state.wrapping_mul(31).wrapping_add(input);
                    let inputs = inputs.iter().map(|&(input, _)| u64::from(input));
                    self.states.push(inputs.fold(state, mix));
                }
            }
        }
        self.confirmed = confirmed.min(self.states.len());
        Ok(())
    }

    fn poll(&mut self, ctx: &mut Context<'_, Self>) {
        let events: Vec<_> = match &mut self.session {
            Session::Player(session) => {
                session.poll_remote_clients();
                session.events().collect()
            }
            Session::Spectator(session) => {
                session.poll_remote_clients();
                session.events().collect()
            }
        };
        for event in events {
            match event {
                GgrsEvent::DesyncDetected { frame, .. } => {
                    self.desync.get_or_insert(frame as usize);
                }
                GgrsEvent::Disconnected { .. } => self.has_lost_spectator = true,
                _ => {}
            }
        }
        ctx.send_all(self.socket.sent.take());
    }
}

impl Node for Peer {
    type Message = Packet;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), FRAME);
    }

    fn on_message(&mut self, from: NodeId, packet: Packet, ctx: &mut Context<'_, Self>) {
        self.socket.received.borrow_mut().push((from, packet.message));
        self.poll(ctx);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), FRAME);
        if ctx.random().below(4) == 0 {
            self.input = ctx.random().below(4) as u8;
        }
        match self.advance(ctx.id()) {
            Ok(()) | Err(GgrsError::NotSynchronized | GgrsError::PredictionThreshold) => {}
            Err(GgrsError::SpectatorTooFarBehind) => self.has_lost_spectator = true,
            Err(error) => panic!("{error}"),
        }
        self.poll(ctx);
    }
}

fn obvious(name: &'static str) -> Cluster<Peer> {
    let players = Nodes::new("player", 2..=3, Peer::new)
        .show(|peer| Box::new((peer.states.len(), peer.confirmed)))
        .message_kind(|packet| &packet.kind);
    let spectator = Nodes::new("spectator", 1, Peer::new)
        .show(|peer| Box::new((peer.states.len(), peer.confirmed)));

    Cluster::new(name, players)
        .nodes(spectator)
        .limit("prediction", 7)
        .limit("input-delay", 3)
        .limit("checksum-interval", 10)
        .limit("catch-up", 4)
        .switch("sparse-saving")
        .switch("desync-detection")
        .always("no-desync", |peers| {
            let Some(frame) = peers.changed().find_map(|peer| peer.desync) else { return Ok(()) };
            let confirmed = peers.iter().filter(|peer| frame < peer.confirmed);
            let states: BTreeSet<u64> = confirmed.map(|peer| peer.states[frame]).collect();
            let games = if states.len() == 1 { "equal" } else { "different" };
            Err(format!("ggrs reports a desync of {games} games"))
        })
        .grows("confirmed-frames", |peer| {
            matches!(peer.session, Session::Player(_)).then_some(peer.confirmed as u64)
        })
        .eventually("all-play", |peers| {
            let is_excused = peers.iter().any(|peer| peer.has_lost_spectator);
            let late = peers.iter().find(|peer| peer.confirmed < 30);
            match late.map(|peer| &peer.session) {
                Some(Session::Player(_)) => Err("a player does not get to frame 30".to_owned()),
                Some(_) if !is_excused => Err("the spectator does not get to frame 30".to_owned()),
                _ => Ok(()),
            }
        })
}

/// Adds the promise of rollback: a confirmed frame has the same state everywhere, for ever.
fn specified(name: &'static str) -> Cluster<Peer> {
    let mut agreed: Vec<u64> = Vec::new();
    obvious(name).always("confirmed-states-agree", move |peers| {
        peers.changed().all(|peer| {
            let confirmed = &peer.states[..peer.confirmed];
            agreed.extend(confirmed.get(agreed.len()..).unwrap_or_default());
            agreed[confirmed.len() - 1] == confirmed[confirmed.len() - 1]
        })
    })
}

fn main() -> ExitCode {
    elara::cli::main(&[&obvious("obvious"), &specified("specified")])
}
