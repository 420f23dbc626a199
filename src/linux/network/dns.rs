//! The name server, which knows only the nodes. It answers at port 53 of every address.
//!
//! Source: RFC 1035, section 4.

use elara_base::primitives::ids::NodeId;

use super::address::address_of;

pub(super) const PORT: u16 = 53;

/// Answers a query for an address. `names` are those of the nodes; the name in the query may have a
/// domain.
pub(super) fn answer(query: &[u8], names: &[(NodeId, String)]) -> Option<Vec<u8>> {
    const HEADER: usize = 12;
    const TYPE_A: u16 = 1;
    const NO_SUCH_NAME: u8 = 3;
    let label_length = usize::from(*query.get(HEADER)?);
    let first = query.get(HEADER + 1..HEADER + 1 + label_length)?;
    let mut end = HEADER;
    while *query.get(end)? != 0 {
        end += 1 + usize::from(query[end]);
    }
    let kind = u16::from_be_bytes(query.get(end + 1..end + 3)?.try_into().ok()?);
    let named = names.iter().filter(|(_, name)| name.as_bytes().eq_ignore_ascii_case(first));
    let code = if named.clone().next().is_some() { 0 } else { NO_SUCH_NAME };
    // An answer has at most 512 bytes, and a record 16.
    let room = if kind == TYPE_A { 512_usize.saturating_sub(end + 5) / 16 } else { 0 };
    let addresses: Vec<_> = named.take(room).map(|(node, _)| address_of(*node)).collect();
    // The id of the query, the flags of a response, one question, and the number of records.
    let mut answer = query[..2].to_vec();
    answer.extend([0x81, 0x80 | code, 0, 1, 0, addresses.len() as u8, 0, 0, 0, 0]);
    answer.extend(query.get(HEADER..end + 5)?);
    for address in addresses {
        // A pointer to the name in the query, type A, a lifetime of one minute, and 4 bytes.
        answer.extend([0xc0, HEADER as u8, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4]);
        answer.extend(address.octets());
    }
    Some(answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(name: &str, kind: u8) -> Vec<u8> {
        let mut query = vec![7, 9, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
        for label in name.split('.') {
            query.push(label.len() as u8);
            query.extend(label.bytes());
        }
        query.extend([0, 0, kind, 0, 1]);
        answer(
            &query,
            &[(0, "n1"), (1, "n2"), (0, "n"), (1, "n")].map(|(id, it)| (NodeId(id), it.into())),
        )
        .expect("it is a question")
    }

    #[test]
    fn only_nodes_have_addresses() {
        let known = ask("n2.example.org", 1);
        assert_eq!((known[3] & 15, &known[known.len() - 4..]), (0, &[10, 0, 0, 2][..]));
        assert_eq!(ask("n", 1)[7], 2);
        // A missing IPv6 address is not an error.
        let ipv6 = ask("n2", 28);
        assert_eq!((ipv6[3] & 15, ipv6[7]), (0, 0));
        assert_eq!(ask("n3", 1)[3] & 15, 3);
        assert_eq!(answer(&[0; 12], &[]), None);
    }
}
