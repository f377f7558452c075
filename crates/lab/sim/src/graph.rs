//! Precedence graph of operations, and the search for cycles in it.
//!
//! Nodes are operations. An edge says that one operation precedes another, and why. Real-time order
//! is a chain of moments instead of an edge for every pair of operations: an operation precedes the
//! moment at which it ended, and follows the last moment before it began. The graph thus grows
//! linearly with the number of operations.
//!
//! # Invariants
//! - An order that explains everything exists if and only if there is no cycle (Papadimitriou,
//!   1979; for cycles of conflicts and time: Adya, 1999, and Biswas and Enea, 2019).

use crate::time::Micros;
use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::rc::Rc;

/// Index of a node.
pub(crate) type Node = usize;

/// Why one operation precedes another.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum EdgeReason {
    /// The first ended before the second began.
    Ended,
    /// From one moment to the next: part of [`EdgeReason::Ended`].
    Later,
    /// The second overwrote a key that the first wrote.
    Overwrote(Rc<str>),
    /// The second read what the first wrote.
    WasReadBy(Rc<str>),
    /// The first read a key before the second overwrote it.
    ReadBefore(Rc<str>),
}

/// Description of a node, formatted only if the node is part of a reported cycle.
type Label<'a> = Box<dyn Fn() -> String + 'a>;

/// A precedence graph.
#[derive(Default)]
pub(crate) struct Graph<'a> {
    edges: Vec<Vec<(Node, EdgeReason)>>,
    labels: Vec<Label<'a>>,
}

impl fmt::Debug for Graph<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Graph({} nodes)", self.edges.len())
    }
}

impl<'a> Graph<'a> {
    /// Adds a node.
    pub(crate) fn add(&mut self, label: impl Fn() -> String + 'a) -> Node {
        self.edges.push(Vec::new());
        self.labels.push(Box::new(label));
        self.labels.len() - 1
    }

    /// Records that `before` precedes `after`. Ignores edges from a node to itself.
    pub(crate) fn edge(&mut self, before: Node, after: Node, why: EdgeReason) {
        if before != after {
            self.edges[before].push((after, why));
        }
    }

    /// Records that each operation precedes those that began after it ended. An unknown end counts
    /// as never.
    pub(crate) fn respect_time(&mut self, spans: &[(Node, Micros, Option<Micros>)]) {
        let ends: BTreeSet<Micros> = spans.iter().filter_map(|(_, _, ended)| *ended).collect();
        let moments: Vec<(Micros, Node)> =
            ends.into_iter().map(|at| (at, self.add(move || format!("{at:?}")))).collect();
        for pair in moments.windows(2) {
            self.edge(pair[0].1, pair[1].1, EdgeReason::Later);
        }
        for (node, invoked, ended) in spans {
            if let Some(ended) = ended {
                let at = moments.partition_point(|(moment, _)| moment < ended);
                self.edge(*node, moments[at].1, EdgeReason::Ended);
            }
            let before = moments.partition_point(|(moment, _)| moment < invoked);
            if let Some((_, moment)) = before.checked_sub(1).map(|at| moments[at]) {
                self.edge(moment, *node, EdgeReason::Later);
            }
        }
    }

    /// Returns the description of a short cycle, if there is any cycle.
    pub(crate) fn cycle(&self) -> Option<String> {
        let left = self.within_cycles();
        // Each start costs a search; the shortest of a few cycles is short enough to read.
        const STARTS_MAX: usize = 200;
        let nodes = (0..left.len()).filter(|node| left[*node]);
        let paths = nodes.take(STARTS_MAX).filter_map(|node| self.shortest_from(node, &left));
        paths.min_by_key(Vec::len).map(|path| self.description(&path))
    }

    /// Returns which nodes remain after repeatedly removing those without a predecessor.
    fn within_cycles(&self) -> Vec<bool> {
        let mut before = vec![0_usize; self.edges.len()];
        for (after, _) in self.edges.iter().flatten() {
            before[*after] += 1;
        }
        let mut free: Vec<Node> = (0..before.len()).filter(|node| before[*node] == 0).collect();
        let mut left = vec![true; before.len()];
        while let Some(node) = free.pop() {
            left[node] = false;
            for (after, _) in &self.edges[node] {
                before[*after] -= 1;
                if before[*after] == 0 {
                    free.push(*after);
                }
            }
        }
        left
    }

    /// Returns the shortest path from a node back to itself: each step's node, and why the next one
    /// follows.
    fn shortest_from(&self, start: Node, left: &[bool]) -> Option<Vec<(Node, EdgeReason)>> {
        let mut came: Vec<Option<(Node, &EdgeReason)>> = vec![None; self.edges.len()];
        let mut queue = VecDeque::from([start]);
        while let Some(node) = queue.pop_front() {
            for (after, why) in self.edges[node].iter().filter(|(after, _)| left[*after]) {
                if came[*after].is_none() {
                    came[*after] = Some((node, why));
                    queue.push_back(*after);
                }
            }
            if came[start].is_some() {
                break;
            }
        }
        let mut path = Vec::new();
        let mut at = start;
        while let Some((from, why)) = came[at] {
            path.push((from, why.clone()));
            at = from;
            if at == start {
                path.reverse();
                return Some(path);
            }
        }
        None
    }

    fn description(&self, path: &[(Node, EdgeReason)]) -> String {
        let mut steps = Vec::new();
        let mut number = 0;
        for (node, why) in path.iter().filter(|(_, why)| *why != EdgeReason::Later) {
            number += 1;
            let label = self.labels[*node]();
            steps.push(format!("({number}) {label}, {}", reason(why)));
        }
        format!("no order explains this cycle: {}, which is (1)", steps.join("; "))
    }
}

fn reason(why: &EdgeReason) -> String {
    match why {
        EdgeReason::Ended => "which ended before the next one began".to_owned(),
        EdgeReason::Later => String::new(),
        EdgeReason::Overwrote(key) => format!("whose {key} the next one overwrote"),
        EdgeReason::WasReadBy(key) => format!("whose {key} the next one read"),
        EdgeReason::ReadBefore(key) => {
            format!("which read {key} as it was before the next one wrote it")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn graph(nodes: usize) -> Graph<'static> {
        let mut graph = Graph::default();
        for node in 0..nodes {
            graph.add(move || format!("n{node}"));
        }
        graph
    }

    #[test]
    fn what_has_an_order_has_no_cycle() {
        let mut graph = graph(4);
        for (before, after) in [(0, 1), (1, 2), (0, 2), (3, 2), (2, 2)] {
            graph.edge(before, after, EdgeReason::Ended);
        }
        assert_eq!(graph.cycle(), None);
    }

    #[test]
    fn a_cycle_is_told_and_as_short_as_it_can_be() {
        let mut graph = graph(6);
        for (before, after) in [(0, 1), (1, 2), (2, 3), (3, 0), (2, 1), (4, 0), (3, 5)] {
            graph.edge(before, after, EdgeReason::Overwrote("k".into()));
        }
        let description = graph.cycle().unwrap();
        assert!(description.contains("n1") && description.contains("n2"), "{description}");
        assert!(!description.contains("n0") && !description.contains("n5"), "{description}");
    }

    #[test]
    fn time_orders_those_that_do_not_overlap_and_no_others() {
        let spans = |second: u64| {
            vec![
                (0, Micros(10), Some(Micros(20))),
                (1, Micros(second), Some(Micros(40))),
                (2, Micros(5), None),
            ]
        };
        // Operation 0 reads what operation 1 wrote: impossible if it ended before operation 1
        // began.
        for (second, against_time) in [(15, false), (20, false), (21, true)] {
            let mut graph = graph(3);
            graph.edge(1, 0, EdgeReason::WasReadBy("k".into()));
            graph.edge(1, 2, EdgeReason::WasReadBy("k".into()));
            graph.respect_time(&spans(second));
            assert_eq!(graph.cycle().is_some(), against_time, "{second}");
        }
    }

    #[test]
    fn who_never_ended_is_behind_nobody_and_may_come_last() {
        let mut graph = graph(2);
        graph.edge(1, 0, EdgeReason::Ended);
        graph.respect_time(&[(0, Micros(1), None), (1, Micros(100), Some(Micros(200)))]);
        assert_eq!(graph.cycle(), None);
    }
}
