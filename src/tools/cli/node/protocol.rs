//! Tickets: numbers that are given out once.
//!
//! The first node hands out blocks of numbers, and every node serves its clients from its last
//! block. So a request seldom needs another node, and only the first node has something to store.
//!
//! This is the code that you would ship. It knows nothing of elara, and does no I/O: each method
//! returns the I/O that its caller must perform, in order.

use std::ops::Range;

/// The node that hands out blocks.
const FIRST: u32 = 0;

/// A message between nodes.
#[derive(Clone, Debug, Hash)]
pub enum Message {
    /// Requests a block.
    Ask,
    /// A block, named by its end.
    Block(u64),
}

/// The I/O that a node asks of its caller.
pub enum Task<Client> {
    /// Make it durable that one more block is used.
    RecordBlock,
    /// Send a message to this node.
    Send(u32, Message),
    /// Give a number to a client.
    Answer(Client, u64),
}

/// The memory of one node.
#[derive(Debug)]
pub struct Tickets<Client> {
    block_size: u64,
    /// On the first node: the end of the last block that it handed out.
    pub handed_out: u64,
    /// The numbers that this node can still give to clients.
    pub available: Range<u64>,
    /// The clients that wait for a number.
    waiting: Vec<Client>,
}

impl<Client> Tickets<Client> {
    /// A node that has handed out nothing.
    #[must_use]
    pub const fn new(block_size: u64) -> Self {
        Self { block_size, handed_out: 0, available: 0..0, waiting: Vec::new() }
    }

    /// Continues after the blocks that were recorded before a restart.
    pub const fn recover(&mut self, blocks: u64) {
        self.handed_out = blocks * self.block_size;
    }

    /// Handles a client's request for a number.
    pub fn on_request(&mut self, client: Client) -> Vec<Task<Client>> {
        self.waiting.push(client);
        self.serve()
    }

    /// Handles a message from a node.
    pub fn on_message(&mut self, from: u32, message: &Message) -> Vec<Task<Client>> {
        match *message {
            Message::Ask => {
                self.handed_out += self.block_size;
                vec![Task::RecordBlock, Task::Send(from, Message::Block(self.handed_out))]
            }
            Message::Block(end) => {
                self.available = end - self.block_size..end;
                self.serve()
            }
        }
    }

    /// Gives numbers to the clients that wait, and requests a new block when there are none left.
    fn serve(&mut self) -> Vec<Task<Client>> {
        let mut tasks = Vec::new();
        while let Some(client) = self.waiting.pop() {
            let Some(number) = self.available.next() else {
                self.waiting.push(client);
                tasks.push(Task::Send(FIRST, Message::Ask));
                break;
            };
            tasks.push(Task::Answer(client, number));
        }
        tasks
    }
}
