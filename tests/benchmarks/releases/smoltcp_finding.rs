//! The steps of `docs/findings/smoltcp.md`, with nothing but the crate.

use smoltcp::iface::{Config, Interface, SocketHandle, SocketSet};
use smoltcp::phy::{Device, Loopback, Medium, RxToken, TxToken};
use smoltcp::socket::tcp::{RecvError, Socket, SocketBuffer};
use smoltcp::time::Instant;
use smoltcp::wire::{HardwareAddress, IpAddress, IpCidr};

const ADDRESS: IpAddress = IpAddress::v4(10, 0, 0, 1);
const PORT: u16 = 80;
const NOW: Instant = Instant::ZERO;
const WINDOW: usize = 16;

/// One stack with both ends of a connection. Each packet between them passes through the test.
struct Stack {
    device: Loopback,
    interface: Interface,
    sockets: SocketSet<'static>,
}

impl Stack {
    fn new() -> Self {
        let mut device = Loopback::new(Medium::Ip);
        let mut interface = Interface::new(Config::new(HardwareAddress::Ip), &mut device, NOW);
        interface.update_ip_addrs(|addresses| addresses.push(IpCidr::new(ADDRESS, 24)).unwrap());
        Self { device, interface, sockets: SocketSet::new(Vec::new()) }
    }

    fn socket(&mut self, handle: SocketHandle) -> &mut Socket<'static> {
        self.sockets.get_mut(handle)
    }

    fn deliver(&mut self, packet: &[u8]) {
        let token = self.device.transmit(NOW).unwrap();
        token.consume(packet.len(), |bytes| bytes.copy_from_slice(packet));
        self.interface.poll_ingress_single(NOW, &mut self.device, &mut self.sockets);
    }

    fn next_packet(&mut self) -> Vec<u8> {
        self.interface.poll_egress(NOW, &mut self.device, &mut self.sockets);
        self.device.receive(NOW).unwrap().0.consume(<[u8]>::to_vec)
    }

    fn deliver_next(&mut self) -> Vec<u8> {
        let packet = self.next_packet();
        self.deliver(&packet);
        packet
    }
}

fn new_socket() -> Socket<'static> {
    Socket::new(SocketBuffer::new(vec![0; WINDOW]), SocketBuffer::new(vec![0; 64]))
}

#[test]
fn a_stream_ends_without_its_last_bytes() {
    let mut stack = Stack::new();
    let mut reader = new_socket();
    reader.connect(stack.interface.context(), (ADDRESS, PORT), PORT + 1).unwrap();
    let reader = stack.sockets.add(reader);
    let writer = stack.sockets.add(new_socket());
    stack.socket(writer).listen(PORT).unwrap();
    let [_syn, _syn_ack, ack] = [(); 3].map(|()| stack.deliver_next());

    assert_eq!(stack.socket(writer).send_slice(&[7; 40]), Ok(40));
    stack.socket(writer).close();
    let _lost = stack.next_packet();

    for _ in 0..3 {
        stack.deliver(&ack);
    }
    stack.deliver_next();

    let mut buffer = [0; 64];
    assert_eq!(stack.socket(reader).recv_slice(&mut buffer), Ok(WINDOW));
    assert_eq!(stack.socket(reader).recv_slice(&mut buffer), Err(RecvError::Finished));
}
