//! Strongly connected components: the parts of a graph in which all nodes reach each other.
//!
//! Each cycle lies in one component, so a component of a single node needs no further search. In a
//! serializable history, all components are of this kind. Tarjan 1972, with an explicit stack,
//! because recursion would overflow the call stack in long histories.

/// A graph, or a part of one.
pub trait View {
    /// Nodes are `0..nodes`.
    fn nodes(&self) -> usize;

    /// The edge with this index in a node's list.
    fn edge_at(&self, node: u32, index: u32) -> ViewEdge;
}

/// An entry in a node's list of edges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ViewEdge {
    /// An edge to this node.
    To(u32),
    /// An edge that is not part of the view.
    Hidden,
    /// The list has ended.
    End,
}

const UNVISITED: u32 = u32::MAX;

/// The components of two or more nodes. Each is sorted, and they are sorted by their first nodes.
pub fn components(view: &impl View) -> Vec<Vec<u32>> {
    let nodes = view.nodes();
    // The number of nodes is above all preorder numbers, so it also serves as a marker.
    let finished = u32::try_from(nodes).expect("nodes are numbered in 32 bits");
    // The order in which nodes were first visited; `finished` once the component is known.
    let mut preorder = vec![UNVISITED; nodes];
    let mut lowlink = vec![0_u32; nodes];
    let mut visited_count = 0;
    // The visited nodes whose component is not known yet.
    let mut stack: Vec<u32> = Vec::new();
    // The depth-first path: each node, and the index of its next edge.
    let mut path: Vec<(u32, u32)> = Vec::new();
    let mut found = Vec::new();

    for root in 0..finished {
        if preorder[root as usize] != UNVISITED {
            continue;
        }
        path.push((root, 0));
        while let Some((node, next_edge)) = path.last_mut() {
            let current = *node as usize;
            if *next_edge == 0 {
                preorder[current] = visited_count;
                lowlink[current] = visited_count;
                visited_count += 1;
                stack.push(*node);
            }

            match view.edge_at(*node, *next_edge) {
                ViewEdge::Hidden => *next_edge += 1,
                ViewEdge::To(target) => {
                    *next_edge += 1;
                    match preorder[target as usize] {
                        UNVISITED => path.push((target, 0)),
                        // The nodes of finished components have the highest index, which `min`
                        // ignores.
                        index => lowlink[current] = lowlink[current].min(index),
                    }
                }
                ViewEdge::End => {
                    path.pop();
                    if let Some((parent, _)) = path.last() {
                        let parent = *parent as usize;
                        lowlink[parent] = lowlink[parent].min(lowlink[current]);
                    }
                    if lowlink[current] == preorder[current] {
                        pop_component(
                            current as u32,
                            finished,
                            &mut stack,
                            &mut preorder,
                            &mut found,
                        );
                    }
                }
            }
        }
    }

    found.sort_unstable_by_key(|component: &Vec<u32>| component[0]);
    found
}

/// Pops `root` and all nodes above it from the stack: they form one component. Marks them as
/// `finished` in `preorder`, and adds the component to `found` unless it is a single node.
fn pop_component(
    root: u32,
    finished: u32,
    stack: &mut Vec<u32>,
    preorder: &mut [u32],
    found: &mut Vec<Vec<u32>>,
) {
    let first = stack.iter().rposition(|&node| node == root).expect("a root is on the stack");
    for &node in &stack[first..] {
        preorder[node as usize] = finished;
    }

    if stack.len() - first > 1 {
        let mut component = stack[first..].to_vec();
        component.sort_unstable();
        found.push(component);
    }
    stack.truncate(first);
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::random::{Purpose, Stream};

    use super::*;

    struct AdjacencyLists(Vec<Vec<u32>>);

    impl View for AdjacencyLists {
        fn nodes(&self) -> usize {
            self.0.len()
        }

        fn edge_at(&self, node: u32, index: u32) -> ViewEdge {
            match self.0[node as usize].get(index as usize) {
                None => ViewEdge::End,
                Some(&target) if target == node => ViewEdge::Hidden,
                Some(&target) => ViewEdge::To(target),
            }
        }
    }

    /// The components according to the transitive closure.
    fn brute_force(lists: &AdjacencyLists) -> Vec<Vec<u32>> {
        let nodes = lists.0.len();
        let mut reaches = vec![vec![false; nodes]; nodes];
        for (from, targets) in lists.0.iter().enumerate() {
            for &to in targets {
                reaches[from][to as usize] = true;
            }
        }

        for middle in 0..nodes {
            let onward = reaches[middle].clone();
            for row in reaches.iter_mut().filter(|row| row[middle]) {
                row.iter_mut().zip(&onward).for_each(|(reached, more)| *reached |= more);
            }
        }

        let mut found: Vec<Vec<u32>> = Vec::new();
        for (node, reached) in reaches.iter().enumerate() {
            if found.iter().any(|component| component.contains(&(node as u32))) {
                continue;
            }
            let mutual = |&other: &usize| other == node || (reached[other] && reaches[other][node]);
            let component: Vec<u32> = (0..nodes).filter(mutual).map(|other| other as u32).collect();
            if component.len() > 1 {
                found.push(component);
            }
        }
        found
    }

    #[test]
    fn components_agree_with_transitive_closure() {
        let mut stream = Stream::new(1, Purpose::User, 0, 0);
        let mut several = 0;
        for _ in 0..1_000 {
            let nodes = 1 + stream.below(12);
            let edges = stream.below(2 * nodes);
            let mut lists = AdjacencyLists(vec![Vec::new(); nodes as usize]);
            for _ in 0..edges {
                lists.0[stream.below(nodes) as usize].push(stream.below(nodes) as u32);
            }

            let found = components(&lists);
            several += usize::from(found.len() > 1);
            assert_eq!(found, brute_force(&lists), "{:?}", lists.0);
        }
        assert!(several > 10, "{several}");
    }

    #[test]
    fn a_long_chain_needs_no_call_stack() {
        let mut lists: Vec<Vec<u32>> = (1..=200_000).map(|next| vec![next]).collect();
        lists.push(vec![0]);
        assert_eq!(components(&AdjacencyLists(lists)), [(0..=200_000).collect::<Vec<u32>>()]);
    }
}
