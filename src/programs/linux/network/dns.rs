//! The name server, which knows only the nodes. It answers at port 53 of every address.
//!
//! Source: RFC 1035, section 4.

use elara_base::primitives::ids::NodeId;

use super::address::address_of;

pub(super) const PORT: u16 = 53;

const HEADER: usize = 12;

fn first_label(query: &[u8]) -> Option<&[u8]> {
    let length = usize::from(*query.get(HEADER)?);
    query.get(HEADER + 1..HEADER + 1 + length)
}

/// The first node that has the name in a query.
pub(super) fn subject(query: &[u8], names: &[(NodeId, String)]) -> Option<NodeId> {
    let host = first_label(query)?;
    names.iter().find(|(_, name)| name.as_bytes().eq_ignore_ascii_case(host)).map(|(node, _)| *node)
}

/// The answer of a name server that has failed.
pub(super) fn failure(query: &[u8]) -> Option<Vec<u8>> {
    const SERVER_FAILURE: u8 = 2;

    let mut answer = answer(query, &[])?;
    answer[3] = 0x80 | SERVER_FAILURE;
    Some(answer)
}

/// Answers a query for an address. `names` are those of the nodes; the name in the query may have a
/// domain.
pub(super) fn answer(query: &[u8], names: &[(NodeId, String)]) -> Option<Vec<u8>> {
    const TYPE_A: u16 = 1;
    const NO_SUCH_NAME: u8 = 3;
    const MESSAGE_MAX: usize = 512;
    const RECORD_SIZE: usize = 16;

    // The question is a name, a type and a class. The name is a list of labels, each after its
    // length, and ends with a zero. Only the first label counts, so any domain matches.
    let host = first_label(query)?;
    let mut name_end = HEADER;
    while *query.get(name_end)? != 0 {
        name_end += 1 + usize::from(query[name_end]);
    }
    let record_type = u16::from_be_bytes(query.get(name_end + 1..name_end + 3)?.try_into().ok()?);
    // The zero takes one byte, and the type and the class two each.
    let question_end = name_end + 5;

    let matching = names.iter().filter(|(_, name)| name.as_bytes().eq_ignore_ascii_case(host));
    let code = if matching.clone().next().is_some() { 0 } else { NO_SUCH_NAME };
    let records_max = if record_type == TYPE_A {
        MESSAGE_MAX.saturating_sub(question_end) / RECORD_SIZE
    } else {
        0
    };
    let addresses: Vec<_> = matching.take(records_max).map(|(node, _)| address_of(*node)).collect();

    // The id of the query, the flags of a response, one question, and the number of records.
    let mut answer = query[..2].to_vec();
    answer.extend([0x81, 0x80 | code, 0, 1, 0, addresses.len() as u8, 0, 0, 0, 0]);
    answer.extend(query.get(HEADER..question_end)?);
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

    const A: u8 = 1;
    const AAAA: u8 = 28;

    fn ask(name: &str, record_type: u8) -> Vec<u8> {
        let mut query = vec![7, 9, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
        for label in name.split('.') {
            query.push(label.len() as u8);
            query.extend(label.bytes());
        }
        query.extend([0, 0, record_type, 0, 1]);

        let names =
            [(0, "n1"), (1, "n2"), (0, "n"), (1, "n")].map(|(id, name)| (NodeId(id), name.into()));
        answer(&query, &names).expect("it is a question")
    }

    #[test]
    fn only_nodes_have_addresses() {
        let response_code = |answer: &[u8]| answer[3] & 15;
        let record_count = |answer: &[u8]| answer[7];

        let known = ask("n2.example.org", A);
        assert_eq!(response_code(&known), 0);
        assert_eq!(known[known.len() - 4..], [10, 0, 0, 2]);
        assert_eq!(record_count(&ask("n", A)), 2);

        // A missing IPv6 address is not an error.
        let ipv6 = ask("n2", AAAA);
        assert_eq!(response_code(&ipv6), 0);
        assert_eq!(record_count(&ipv6), 0);

        assert_eq!(response_code(&ask("n3", A)), 3);
        assert_eq!(answer(&[0; 12], &[]), None);
    }
}
