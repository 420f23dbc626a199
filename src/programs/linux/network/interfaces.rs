//! The two network interfaces of a node, and the requests of `ioctl` that describe them.
//!
//! Source: netdevice(7).

use std::net::{IpAddr, Ipv4Addr};

use nix::libc;

use super::address::{self, IpHost};
use crate::errno::{ENODEV, ENOTTY, Result};
use crate::inputs::note_placement_seen;
use crate::memory::{Memory, Pointer, Structure};

/// The size of `struct ifreq`, and the offset of the value after the name.
const REQUEST_SIZE: usize = 40;
const VALUE_OFFSET: usize = libc::IFNAMSIZ;

#[derive(Clone, Copy, Debug)]
pub(super) struct Interface {
    pub index: i32,
    pub name: &'static str,
    pub flags: i32,
    pub mtu: i32,
    pub hardware_type: u16,
    pub hardware_address: [u8; 6],
    pub address: Ipv4Addr,
    pub prefix_length: u8,
}

impl Interface {
    pub const fn is_loopback(&self) -> bool {
        self.flags & libc::IFF_LOOPBACK != 0
    }

    const fn mask(&self) -> Ipv4Addr {
        Ipv4Addr::from_bits(!(u32::MAX >> self.prefix_length))
    }

    pub fn broadcast(&self) -> Ipv4Addr {
        if self.is_loopback() { Ipv4Addr::UNSPECIFIED } else { self.address | !self.mask() }
    }
}

/// The index of the interface with an address of this node.
pub(super) const fn index_of(ip: IpAddr) -> i32 {
    if ip.is_loopback() { 1 } else { 2 }
}

pub(super) fn interfaces(host: IpHost) -> [Interface; 2] {
    note_placement_seen();
    let up = libc::IFF_UP | libc::IFF_RUNNING | libc::IFF_LOWER_UP;
    let [first, second, third, fourth] = host.address().octets();

    let loopback = Interface {
        index: index_of(Ipv4Addr::LOCALHOST.into()),
        name: "lo",
        flags: up | libc::IFF_LOOPBACK,
        mtu: 65_536,
        hardware_type: libc::ARPHRD_LOOPBACK,
        hardware_address: [0; 6],
        address: Ipv4Addr::LOCALHOST,
        prefix_length: 8,
    };

    let ethernet = Interface {
        index: index_of(host.address().into()),
        name: "eth0",
        flags: up | libc::IFF_BROADCAST | libc::IFF_MULTICAST,
        mtu: 1_500,
        hardware_type: libc::ARPHRD_ETHER,
        // The first byte marks an address that no manufacturer has assigned.
        hardware_address: [2, 0, first, second, third, fourth],
        address: host.address(),
        prefix_length: 16,
    };

    [loopback, ethernet]
}

fn encode(ip: Ipv4Addr) -> Vec<u8> {
    address::encode(libc::AF_INET, (ip, 0).into())
}

/// Handles a request about interfaces. `ENOTTY` for all others.
pub(super) fn ioctl(host: IpHost, memory: Memory, request: u32, argument: Pointer) -> Result {
    let request = libc::c_ulong::from(request);
    if request == libc::SIOCGIFCONF {
        return list_addresses(host, memory, argument);
    }

    let value_of: fn(&Interface) -> Vec<u8> = match request {
        libc::SIOCGIFNAME | libc::SIOCGIFINDEX => {
            |interface| interface.index.to_le_bytes().to_vec()
        }
        libc::SIOCGIFFLAGS => |interface| (interface.flags as u16).to_le_bytes().to_vec(),
        libc::SIOCGIFMTU => |interface| interface.mtu.to_le_bytes().to_vec(),
        libc::SIOCGIFMETRIC => |_| 0_i32.to_le_bytes().to_vec(),
        libc::SIOCGIFTXQLEN => |_| 1_000_i32.to_le_bytes().to_vec(),
        libc::SIOCGIFADDR | libc::SIOCGIFDSTADDR => |interface| encode(interface.address),
        libc::SIOCGIFNETMASK => |interface| encode(interface.mask()),
        libc::SIOCGIFBRDADDR => |interface| encode(interface.broadcast()),
        libc::SIOCGIFHWADDR => |interface| {
            [&interface.hardware_type.to_le_bytes()[..], &interface.hardware_address].concat()
        },
        _ => return Err(ENOTTY),
    };

    // `SIOCGIFNAME` selects the interface by its index, and all other requests by its name.
    let mut fields = memory.structure(argument, REQUEST_SIZE)?;
    let is_selected = |interface: &Interface| match request {
        libc::SIOCGIFNAME => interface.index == fields.get::<i32>(VALUE_OFFSET),
        _ => fields.0.strip_prefix(interface.name.as_bytes()).is_some_and(|rest| rest[0] == 0),
    };
    let interface = interfaces(host).into_iter().find(is_selected).ok_or(ENODEV)?;

    // The reply has the name, padded with zeros, and then the value.
    fields.set_bytes(0, &[0; VALUE_OFFSET]).set_bytes(0, interface.name.as_bytes());
    fields.set_bytes(VALUE_OFFSET, &value_of(&interface));
    memory.write(argument, &fields.0)
}

/// Handles `SIOCGIFCONF`. `argument` points to a `struct ifconf`: the length of a buffer, and its
/// address. The buffer gets a `struct ifreq` with the name and the address of each interface that
/// fits, and the length becomes the number of bytes used. With a null buffer, only the needed
/// length is returned.
fn list_addresses(host: IpHost, memory: Memory, argument: Pointer) -> Result {
    /// The offset of the buffer's address in a `struct ifconf`.
    const IFC_BUF: usize = 8;

    let buffer_size = memory.get::<i32>(argument)?;
    let buffer = Pointer(memory.get(argument + IFC_BUF)?);

    let mut entries = Vec::new();
    for interface in interfaces(host) {
        let mut entry = Structure::zeroed(REQUEST_SIZE);
        entry
            .set_bytes(0, interface.name.as_bytes())
            .set_bytes(VALUE_OFFSET, &encode(interface.address));
        entries.extend(entry.0);
    }

    if !buffer.is_null() {
        let entries_max = buffer_size.max(0) as usize / REQUEST_SIZE;
        entries.truncate(entries_max * REQUEST_SIZE);
        memory.write(buffer, &entries)?;
    }
    memory.set(argument, entries.len() as i32)
}
