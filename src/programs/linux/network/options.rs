//! The options of sockets, with the defaults and the ranges of Linux.
//!
//! Those that only tune the performance or the packets of a real network are stored and have no
//! effect. Sources: socket(7), ip(7), ipv6(7), tcp(7).

use std::collections::BTreeMap;
use std::time::Duration;

use nix::libc::{self, AF_INET, AF_INET6, IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, SOL_SOCKET};

use super::common::SocketCommon;
use crate::errno::{EDOM, EINVAL, ENOENT, ENOPROTOOPT, EOPNOTSUPP, Errno, Result, ensure};
use crate::memory::{Integer, Structure};

/// `net.core.rmem_max` and `net.core.wmem_max`, which are also the defaults except for TCP.
const BUFFER_MAX: i32 = 212_992;

/// The name of the only congestion control, in a field of 16 bytes.
const CONGESTION: &[u8; 16] = b"cubic\0\0\0\0\0\0\0\0\0\0\0";

/// The values of an option that is an `int`.
#[derive(Clone, Copy)]
enum Values {
    /// Anything but 0 means 1.
    Flag,
    /// From the first to the second.
    Range(i32, i32),
    /// From this minimum to 255, and -1 for the default.
    Byte(i32),
    /// A size in bytes, with this minimum. Linux doubles it to allow for its bookkeeping.
    Buffer(i32),
}

/// The values and the default of an option that is an `int`.
#[allow(clippy::match_same_arms, reason = "it is a table, by subject")]
const fn values_and_default(common: &SocketCommon, level: i32, name: i32) -> Option<(Values, i32)> {
    use Values::{Buffer, Byte, Flag, Range};
    const NON_NEGATIVE: Values = Range(0, i32::MAX);
    let is_tcp = common.kind.protocol == IPPROTO_TCP;
    Some(match level {
        SOL_SOCKET => match name {
            libc::SO_REUSEADDR | libc::SO_REUSEPORT | libc::SO_KEEPALIVE => (Flag, 0),
            libc::SO_BROADCAST | libc::SO_DONTROUTE | libc::SO_OOBINLINE => (Flag, 0),
            libc::SO_PASSCRED | libc::SO_DEBUG => (Flag, 0),
            libc::SO_SNDBUF => (Buffer(4_608), if is_tcp { 16_384 } else { BUFFER_MAX }),
            libc::SO_RCVBUF => (Buffer(2_304), if is_tcp { 131_072 } else { BUFFER_MAX }),
            libc::SO_RCVLOWAT | libc::SO_SNDLOWAT => (NON_NEGATIVE, 1),
            libc::SO_PRIORITY | libc::SO_MARK | libc::SO_BUSY_POLL => (NON_NEGATIVE, 0),
            _ => return None,
        },
        IPPROTO_IP => match name {
            libc::IP_PKTINFO | libc::IP_RECVTTL | libc::IP_RECVTOS | libc::IP_RECVERR => (Flag, 0),
            libc::IP_BIND_ADDRESS_NO_PORT => (Flag, 0),
            libc::IP_MULTICAST_LOOP | libc::IP_MULTICAST_ALL => (Flag, 1),
            libc::IP_MULTICAST_IF => (Range(i32::MIN, i32::MAX), 0),
            libc::IP_TOS => (Byte(0), 0),
            libc::IP_TTL => (Byte(1), 64),
            libc::IP_MULTICAST_TTL => (Byte(0), 1),
            libc::IP_MTU_DISCOVER => (Range(0, 5), 1),
            _ => return None,
        },
        IPPROTO_IPV6 => match name {
            libc::IPV6_V6ONLY | libc::IPV6_RECVERR | libc::IPV6_DONTFRAG => (Flag, 0),
            libc::IPV6_RECVPKTINFO | libc::IPV6_RECVHOPLIMIT | libc::IPV6_RECVTCLASS => (Flag, 0),
            libc::IPV6_MULTICAST_LOOP | libc::IPV6_MULTICAST_ALL => (Flag, 1),
            libc::IPV6_MULTICAST_IF => (NON_NEGATIVE, 0),
            libc::IPV6_TCLASS => (Byte(0), 0),
            libc::IPV6_UNICAST_HOPS => (Byte(0), 64),
            libc::IPV6_MULTICAST_HOPS => (Byte(0), 1),
            libc::IPV6_MTU_DISCOVER => (Range(0, 5), 1),
            _ => return None,
        },
        libc::SOL_NETLINK if name == libc::NETLINK_EXT_ACK => (Flag, 0),
        IPPROTO_TCP => match name {
            libc::TCP_NODELAY | libc::TCP_CORK => (Flag, 0),
            libc::TCP_QUICKACK => (Flag, 1),
            libc::TCP_KEEPIDLE => (Range(1, 32_767), 7_200),
            libc::TCP_KEEPINTVL => (Range(1, 32_767), 75),
            libc::TCP_KEEPCNT => (Range(1, 127), 9),
            libc::TCP_SYNCNT => (Range(1, 127), 6),
            libc::TCP_MAXSEG => (Range(0, 32_767), 536),
            libc::TCP_LINGER2 => (Range(i32::MIN, i32::MAX), 60),
            libc::TCP_USER_TIMEOUT | libc::TCP_DEFER_ACCEPT | libc::TCP_FASTOPEN => {
                (NON_NEGATIVE, 0)
            }
            libc::TCP_NOTSENT_LOWAT | libc::TCP_WINDOW_CLAMP => (NON_NEGATIVE, 0),
            _ => return None,
        },
        _ => return None,
    })
}

/// The options that a program has set.
#[derive(Clone, Debug, Default)]
pub(super) struct Options {
    /// By level and name.
    numbers: BTreeMap<(i32, i32), i32>,
    /// `SO_RCVTIMEO` and `SO_SNDTIMEO`, by name.
    timeouts: BTreeMap<i32, Duration>,
    /// The seconds of `SO_LINGER`, if it is on.
    pub linger: Option<i32>,
}

impl SocketCommon {
    /// The value of an option that the program has set.
    pub(super) fn explicit_option(&self, level: i32, name: i32) -> Option<i32> {
        self.options.borrow().numbers.get(&(level, name)).copied()
    }

    /// The value of an option that is an `int`, or its default.
    pub(super) fn int_option(&self, level: i32, name: i32) -> i32 {
        let (_, default) = values_and_default(self, level, name).expect("the option is a number");
        self.explicit_option(level, name).unwrap_or(default)
    }

    pub(super) fn is_on(&self, level: i32, name: i32) -> bool {
        self.int_option(level, name) != 0
    }

    pub(super) fn is_ipv6_only(&self) -> bool {
        self.is_on(IPPROTO_IPV6, libc::IPV6_V6ONLY)
    }

    /// `SO_RCVTIMEO` or `SO_SNDTIMEO`.
    pub(super) fn timeout(&self, name: i32) -> Option<Duration> {
        self.options.borrow().timeouts.get(&name).copied()
    }

    /// Whether this kind of socket has options of this level.
    const fn has_level(&self, level: i32) -> bool {
        match level {
            IPPROTO_IP => matches!(self.kind.domain, AF_INET | AF_INET6),
            IPPROTO_IPV6 => self.kind.domain == AF_INET6,
            libc::SOL_NETLINK => self.kind.domain == libc::AF_NETLINK,
            _ => level == SOL_SOCKET || level == self.kind.protocol,
        }
    }

    /// Handles setsockopt(2).
    pub(super) fn set_option(&self, level: i32, name: i32, value: &[u8]) -> Result {
        let error = if self.kind.domain == libc::AF_UNIX { EOPNOTSUPP } else { ENOPROTOOPT };
        ensure(self.has_level(level), error)?;

        match (level, name) {
            (SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) => self.set_timeout(name, value),
            (SOL_SOCKET, libc::SO_LINGER) => {
                // A `struct linger` has two `int`s: whether it is on, and the seconds.
                ensure(value.len() >= 8, EINVAL)?;
                let seconds = (i32::decode(value) != 0).then(|| i32::decode(&value[4..]));
                self.options.borrow_mut().linger = seconds;
                Ok(())
            }
            (SOL_SOCKET, libc::SO_SNDLOWAT) => Err(ENOPROTOOPT),
            (IPPROTO_TCP, libc::TCP_CONGESTION) => {
                // Only "cubic" exists.
                ensure(value.starts_with(&CONGESTION[..5]), ENOENT)
            }
            // In an `ip_mreq`, the address of the interface follows that of a group.
            (IPPROTO_IP, libc::IP_MULTICAST_IF) if value.len() >= 8 => {
                self.set_int_option(level, name, &value[4..])
            }
            _ => self.set_int_option(level, name, value),
        }
    }

    fn set_timeout(&self, name: i32, value: &[u8]) -> Result {
        // The value is a `timeval`.
        ensure(value.len() >= 16, EINVAL)?;
        let micros = i64::decode(&value[8..]);
        ensure((0..1_000_000).contains(&micros), EDOM)?;

        let timeouts = &mut self.options.borrow_mut().timeouts;
        match Structure(value.to_vec()).timeval(0) {
            // A time of zero means no timeout.
            Ok(Duration::ZERO) => timeouts.remove(&name),
            // With a negative time, calls do not wait at all.
            timeout => timeouts.insert(name, timeout.unwrap_or_default()),
        };
        Ok(())
    }

    fn set_int_option(&self, level: i32, name: i32, value: &[u8]) -> Result {
        let (values, default) = values_and_default(self, level, name).ok_or(ENOPROTOOPT)?;
        // The value is an `int`. An option of IPv4 may also be a single byte.
        let number = match value {
            [_, _, _, _, ..] => i32::decode(value),
            [byte, ..] if level == IPPROTO_IP => (*byte).into(),
            _ => return Err(EINVAL),
        };

        let number = match values {
            Values::Flag => (number != 0).into(),
            Values::Range(min, max) if (min..=max).contains(&number) => number,
            Values::Byte(_) if number == -1 => default,
            Values::Byte(min) if (min..=255).contains(&number) => number,
            Values::Buffer(min) => min.max(2 * (number as u32).min(BUFFER_MAX as u32) as i32),
            Values::Range(..) | Values::Byte(_) => return Err(EINVAL),
        };

        self.options.borrow_mut().numbers.insert((level, name), number);
        Ok(())
    }

    /// Handles getsockopt(2): returns the encoded value.
    pub(super) fn option(&self, level: i32, name: i32) -> Result<Vec<u8>> {
        ensure(self.has_level(level), EOPNOTSUPP)?;

        let number = match (level, name) {
            (SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) => {
                let timeout = self.timeout(name).unwrap_or_default();
                return Ok(Structure::zeroed(16).set_timeval(0, timeout).0.clone());
            }
            (SOL_SOCKET, libc::SO_LINGER) => {
                let seconds = self.options.borrow().linger;
                let fields = [seconds.is_some().into(), seconds.unwrap_or(0)];
                return Ok(fields.map(i32::to_le_bytes).concat());
            }
            (SOL_SOCKET, libc::SO_BINDTODEVICE) | (IPPROTO_IP, libc::IP_OPTIONS) => {
                return Ok(Vec::new());
            }
            (IPPROTO_TCP, libc::TCP_CONGESTION) => return Ok(CONGESTION.to_vec()),
            (SOL_SOCKET, libc::SO_DOMAIN) => self.kind.domain,
            (SOL_SOCKET, libc::SO_TYPE) => self.kind.socket_type,
            (SOL_SOCKET, libc::SO_PROTOCOL) => self.kind.protocol,
            (SOL_SOCKET, libc::SO_ERROR) => self.take_error().err().map_or(0, Errno::number),
            _ if values_and_default(self, level, name).is_some() => self.int_option(level, name),
            _ => return Err(ENOPROTOOPT),
        };
        Ok(number.to_le_bytes().to_vec())
    }
}
