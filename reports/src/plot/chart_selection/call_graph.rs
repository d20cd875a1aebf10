//! Builds the call graph chart from the `call_graph` and `component_uses` tables and each node's metrics.
//!
//! [`collapse`] reduces a large graph.

mod collapse;

use std::collections::{BTreeMap, BTreeSet};

use collapse::{Collapsed, Content, Group, Node};
use sim_core::logs::Health;
use sim_core::metric;

use super::Chooser;
use crate::format;
use crate::metrics_by_subject::subject_ranking::{Subject, counted};
use crate::plot::call_graph::FAILING;
use crate::plot::chart::{Caption, Chart, GraphChart, GraphEdge, GraphNode, NodeStyle};

impl<'a> Chooser<'a> {
    /// The call graph with call rates and error rates; `None` if only workloads make calls.
    pub(super) fn graph(&self) -> Option<Chart> {
        let (nodes, edges) = self.calls();
        if edges.is_empty() {
            return None;
        }
        let mut order: Vec<usize> = (0..nodes.len()).collect();
        self.ranking.sort(&mut order, |&at| (nodes[at].subject, nodes[at].traffic));
        self.ranking.sort(&mut order, |&at| (nodes[at].subject, nodes[at].failed));
        let collapsed = Collapsed::new(&nodes, &edges, &order);
        let mut edges = collapsed.edges();
        for root in (0..nodes.len()).filter(|at| self.ranking.root(nodes[*at].subject).is_some()) {
            let boxes: Vec<usize> = collapsed.path(root).into_iter().filter_map(|node| collapsed.home(node)).collect();
            edges
                .iter_mut()
                .for_each(|edge| edge.is_marked |= boxes.windows(2).any(|step| step == [edge.from, edge.to]));
        }
        let has_groups = collapsed.groups.iter().any(|group| group.content != Content::Single);
        let notes = [
            (self.results.replications > 1)
                .then(|| format!("edges show {}", crate::summary::sample::name(self.results))),
            edges.iter().any(|edge| edge.is_marked).then(|| "highlighted: path to the root cause".to_owned()),
            has_groups.then(|| "stacked boxes are groups; call_graph.csv has all calls".to_owned()),
        ];
        Some(Chart::Graph(GraphChart {
            caption: Caption::new(
                "call-graph".to_owned(),
                "Call graph with call rates and error rates".to_owned(),
                self.subtitle(&notes.map(Option::unwrap_or_default)),
            ),
            nodes: collapsed.groups.iter().map(|group| self.graph_box(group, &nodes)).collect(),
            edges,
        }))
    }

    /// The nodes and edges of the whole graph.
    fn calls(&self) -> (Vec<Node<'a>>, Vec<GraphEdge>) {
        let logs = &self.results.logs;
        let unhealthy = logs.health.iter().filter(|period| period.state != Health::Up);
        let unhealthy: BTreeSet<Subject<'_>> = unhealthy.map(|period| (period.kind, period.subject.as_str())).collect();
        let mut nodes: Vec<Node<'a>> = Vec::new();
        let mut indices = BTreeMap::new();
        let mut index = |subject: Subject<'a>| {
            *indices.entry(subject).or_insert_with(|| {
                let failed = self.metric(subject, metric::OK_SHARE).map_or(0.0, |ok| 100.0 - ok);
                let position = self.ranking.role(subject).map(|_| self.ranking.position(subject));
                let is_degraded = position.is_some() || failed >= FAILING || unhealthy.contains(&subject);
                let traffic = self.ranking.metrics.traffic(subject);
                nodes.push(Node { subject, position, failed, is_degraded, traffic });
                nodes.len() - 1
            })
        };
        let mut edges = Vec::new();
        for edge in &logs.call_graph {
            let from = index((edge.caller_kind, &edge.caller));
            let to = index(("service", &edge.callee));
            edges.push(GraphEdge { from, to, rate: edge.calls_per_s, failed: edge.failed_pct, is_marked: false });
        }
        for used in &logs.component_uses {
            if !logs.call_graph.is_empty() {
                let from = index(("service", &used.service));
                let to = index(("component", &used.component));
                edges.push(GraphEdge { from, to, ..GraphEdge::default() });
            }
        }
        (nodes, edges)
    }

    fn metric(&self, subject: Subject<'_>, metric: &str) -> Option<f64> {
        self.ranking.metrics.metric(subject, metric).map(|found| found.value).filter(|value| value.is_finite())
    }

    fn graph_box(&self, group: &Group, nodes: &[Node<'_>]) -> GraphNode {
        let members: Vec<&Node<'_>> = group.members.iter().map(|at| &nodes[*at]).collect();
        let failed = members.iter().map(|node| node.failed).fold(0.0, f64::max);
        let is_degraded = members.iter().any(|node| node.is_degraded);
        let weight = members.iter().map(|node| node.traffic).sum();
        let (name, lines, style) = match members[..] {
            [node] if group.content == Content::Single => {
                let style = match self.ranking.root(node.subject) {
                    Some(_) => NodeStyle::RootCause,
                    None if node.subject.0 == "service" => NodeStyle::Service,
                    None => NodeStyle::Other,
                };
                (node.subject.1.to_owned(), self.node_lines(node), style)
            }
            _ => {
                let (name, mut lines) = self.group_text(group.content, &members);
                lines.extend((failed >= FAILING).then(|| format!("up to {}% errors", format::percentage(failed))));
                (name, lines, NodeStyle::Group)
            }
        };
        GraphNode { name, style, lines, is_degraded, weight }
    }

    /// Returns the lines of text in a node's box: whether it is a root cause, and its metrics.
    fn node_lines(&self, node: &Node<'_>) -> Vec<String> {
        let metric = |name: &str| self.metric(node.subject, name);
        let rate = metric(metric::RATE).map(|rate| {
            let rate = format!("{}/s", format::significant(rate));
            if node.failed > 0.0 { format!("{rate}, {}% errors", format::percentage(node.failed)) } else { rate }
        });
        let slow = metric(metric::LATENCY_P99).map(|slow| format!("p99 {}", format::milliseconds(slow)));
        let busy = [(metric::CPU, "CPU"), (metric::UTILISATION, "workers")]
            .into_iter()
            .find_map(|(name, label)| metric(name).map(|value| format!("{label} {}%", format::percentage(value))));
        let load = [slow, busy].into_iter().flatten().collect::<Vec<_>>().join(" · ");
        let role = self.ranking.root(node.subject).map(|role| role.label().to_owned());
        let kind = (node.subject.0 == "component").then(|| "component".to_owned());
        [role, kind, rate, Some(load)].into_iter().flatten().filter(|line| !line.is_empty()).collect()
    }

    /// Returns the text of a box that groups several nodes: a title such as "12 healthy services", and extra lines that
    /// count the other kinds of node in the box.
    fn group_text(&self, content: Content, members: &[&Node<'_>]) -> (String, Vec<String>) {
        let adjective = match content {
            Content::Healthy => "healthy ",
            Content::Degraded => "degraded ",
            Content::Single | Content::Path => "",
        };
        let mut counts = ["service", "component", "workload"].into_iter().filter_map(|kind| {
            let count = members.iter().filter(|node| node.subject.0 == kind).count();
            (count > 0).then(|| counted(count, &format!("{adjective}{kind}")))
        });
        let name = counts.next().unwrap_or_default();
        let mut lines: Vec<String> = counts.map(|count| format!("and {count}")).collect();
        let busiest = members.iter().rev().max_by(|a, b| a.traffic.total_cmp(&b.traffic));
        lines.extend(match (content, members) {
            (Content::Path, [first, .., last]) => Some(format!("{} to {}", first.subject.1, last.subject.1)),
            (_, [only]) => Some(only.subject.1.to_owned()),
            _ => busiest.map(|node| format!("busiest: {}", node.subject.1)),
        });
        let roots = members.iter().filter(|node| self.ranking.root(node.subject).is_some()).count();
        lines.extend((roots > 0).then(|| format!("includes {}", counted(roots, "root cause"))));
        (name, lines)
    }
}
