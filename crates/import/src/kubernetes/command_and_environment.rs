//! Reads the start-up settings of a pod's containers: `env`, `envFrom`, `command`, `args`, `ports`, and the files of
//! mounted ConfigMaps and Secrets.
//!
//! Precedence and `$(NAME)` expansion follow `Container` and `EnvVar` in the core/v1 API. The value of a Secret is kept
//! only as a [`Secret`], which cannot be printed. `binaryData` is not read, and only the namespace is read from the
//! downward API.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};

use super::Object;
use crate::Reading;
use crate::system::{ListeningPort, MountedFile, Program, Secret, Variable, Workload};
use crate::value_origin::Sourced;
use crate::yaml::{Node, ParseError};

/// The maximum length to which `$(NAME)` references are expanded. Without a limit, each reference could double a value.
const VALUE_BYTES_MAX: usize = 16 * 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    ConfigMap,
    Secret,
}

/// The entries of a ConfigMap or Secret, as variables and as files. All pods that use the object share them.
#[derive(Debug)]
struct Data {
    variables: Arc<[Variable]>,
    files: Vec<MountedFile>,
}

/// The ConfigMaps and Secrets in the files, by kind and name, and then by namespace.
#[derive(Debug, Default)]
pub(super) struct Sources(BTreeMap<(Kind, String), BTreeMap<String, Data>>);

/// Reads a ConfigMap or a Secret.
pub(super) fn source(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let kind = if object.kind() == "Secret" { Kind::Secret } else { Kind::ConfigMap };
    let mut variables = BTreeMap::new();
    if kind == Kind::Secret {
        // A malformed Secret is ignored, because the error message would quote it.
        for (field, is_encoded) in [("data", true), ("stringData", false)] {
            for (name, node) in object.node.key(field).entries().unwrap_or_default() {
                let text = node.peek().and_then(|text| if is_encoded { base64(text) } else { Some(text.to_owned()) });
                let secret = Some(Secret::new(text.as_deref()));
                variables.insert(name, Variable { name: name.clone(), value: value(node, String::new()), secret });
            }
        }
    } else {
        for (name, node) in object.node.key("data").entries()? {
            variables.insert(name, Variable::new(name, value(node, node.text_or(""))));
        }
    }
    let file = |Variable { name, value, secret }: &Variable| MountedFile {
        path: name.clone(),
        text: Arc::from(value.value.as_str()),
        origin: value.origin.clone(),
        secret: secret.clone(),
    };
    let data = Data { files: variables.values().map(file).collect(), variables: variables.into_values().collect() };
    let name = object.own_name().to_owned();
    reading.kubernetes.sources.0.entry((kind, name)).or_default().insert(object.namespace(), data);
    Ok(())
}

/// Reads the containers of the pod `spec` into `workload`, whose `namespace` and `members` must already be set.
pub(super) fn read(spec: &Node, workload: &mut Workload, reading: &Reading<'_>) -> Result<(), ParseError> {
    let pod = Pod { spec, namespace: &workload.namespace, sources: &reading.kubernetes.sources };
    let main = workload.main_member().map_or("", |main| &main.container.name);
    let mut containers = Vec::new();
    for field in ["containers", "initContainers"] {
        for node in spec.key(field).items()? {
            let is_init = field == "initContainers" && node.key("restartPolicy").peek() != Some("Always");
            let at = if node.key("name").peek() == Some(main) && !is_init { 0 } else { containers.len() };
            containers.insert(at, pod.program(node, is_init)?);
        }
    }
    workload.process.containers = containers;
    Ok(())
}

struct Pod<'a> {
    spec: &'a Node,
    namespace: &'a str,
    sources: &'a Sources,
}

impl Pod<'_> {
    fn program(&self, node: &Node, is_init: bool) -> Result<Program, ParseError> {
        let name = node.key("name").text_or("");
        let image = node.key("image").text_or("");
        let mut program = Program { name, image, is_init, ..Program::default() };
        for source in node.key("envFrom").items()? {
            program.lists.extend(self.list(source));
        }
        let mut positions = BTreeMap::new();
        for entry in node.key("env").items()? {
            let Some(variable) = self.variable(entry, &program) else { continue };
            match *positions.entry(variable.name.clone()).or_insert(program.variables.len()) {
                at if at < program.variables.len() => program.variables[at] = variable,
                _ => program.variables.push(variable),
            }
        }
        let words = |field: &str| -> Result<Vec<Sourced<String>>, ParseError> {
            let word = |node: &Node| value(node, expand(node.peek().unwrap_or_default(), &program, public));
            Ok(node.key(field).items()?.iter().map(word).collect())
        };
        (program.command, program.args) = (words("command")?, words("args")?);
        for port in node.key("ports").items()? {
            let number = port.key("containerPort").text().and_then(|number| number.parse().ok());
            program.ports.extend(number.map(|number| ListeningPort { number }));
        }
        for mount in node.key("volumeMounts").items()? {
            program.files.extend(self.mounted(mount)?);
        }
        Ok(program)
    }

    /// The ConfigMap or Secret that `reference` names.
    fn data(&self, kind: Kind, reference: &Node) -> Option<&Data> {
        let name = reference.key("name").text().or(reference.key("secretName").text())?;
        reference.key("optional").accept();
        let all = self.sources.0.get(&(kind, name.to_owned()))?;
        let any = || all.values().next().filter(|_| self.namespace.is_empty());
        all.get(self.namespace).or_else(|| all.get("")).or_else(any)
    }

    /// The variables of an entry of `envFrom`.
    fn list(&self, source: &Node) -> Option<Arc<[Variable]>> {
        let prefix = source.key("prefix").text_or("");
        let secret = source.key("secretRef");
        let data = self.data(Kind::ConfigMap, source.key("configMapRef")).or_else(|| self.data(Kind::Secret, secret));
        if data.is_none() && !secret.key("optional").is_true() {
            secret.omit("the Secret is not in the files, so calls to the addresses in it are missing");
        }
        let variables = &data?.variables;
        let prefixed =
            |variable: &Variable| Variable { name: format!("{prefix}{}", variable.name), ..variable.clone() };
        Some(if prefix.is_empty() { Arc::clone(variables) } else { variables.iter().map(prefixed).collect() })
    }

    /// Reads an `env` entry, expanding references to the earlier variables of `program`. Returns `None` if its value is
    /// unknown.
    fn variable(&self, entry: &Node, program: &Program) -> Option<Variable> {
        let name = entry.key("name").text_or("");
        let literal = entry.key("value");
        let from = entry.key("valueFrom");
        if from.is_null() {
            let text = literal.peek().unwrap_or_default();
            let shown = expand(text, program, public);
            let whole = expand(text, program, exposed);
            let secret = (shown != whole).then(|| Secret::new(Some(&whole)));
            return Some(Variable {
                name,
                value: value(if literal.is_null() { entry } else { literal }, shown),
                secret,
            });
        }
        if let Some(path) = from.at("fieldRef.fieldPath").text() {
            let namespace = if self.namespace.is_empty() { "default" } else { self.namespace };
            let value = value(from, namespace.to_owned());
            return (path == "metadata.namespace").then(|| Variable::new(name, value));
        }
        let find = |kind, reference: &Node| {
            let key = reference.key("key").text()?;
            let variables = &self.data(kind, reference)?.variables;
            variables.binary_search_by(|variable| variable.name.as_str().cmp(key)).ok().map(|at| variables[at].clone())
        };
        let shared = from.key("configMapKeyRef");
        let secret = from.key("secretKeyRef");
        if !secret.is_null() {
            let found = find(Kind::Secret, secret).and_then(|variable| variable.secret).unwrap_or(Secret::new(None));
            return Some(Variable { name, value: value(secret, String::new()), secret: Some(found) });
        }
        find(Kind::ConfigMap, shared).map(|variable| Variable::new(name, value(shared, variable.value.value)))
    }

    /// The files that an entry of `volumeMounts` puts into the container.
    fn mounted(&self, mount: &Node) -> Result<Vec<MountedFile>, ParseError> {
        let is_mounted = |volume: &&Node| volume.key("name").peek() == mount.key("name").peek();
        let Some(volume) = self.spec.key("volumes").items()?.iter().find(is_mounted) else { return Ok(Vec::new()) };
        let mut files = Vec::new();
        for source in std::iter::once(volume).chain(volume.at("projected.sources").items()?) {
            for (kind, reference) in [(Kind::ConfigMap, source.key("configMap")), (Kind::Secret, source.key("secret"))]
            {
                if !reference.is_null() {
                    [volume.key("name"), mount.key("name"), mount.key("mountPath")].into_iter().for_each(Node::accept);
                    files.extend(self.volume(kind, reference)?);
                }
            }
        }
        let folder = mount.key("mountPath").peek().unwrap_or_default().trim_end_matches('/');
        let part = mount.key("subPath").text().unwrap_or_default().trim_end_matches('/');
        let place = |file: MountedFile| {
            let rest = file.path.strip_prefix(part)?;
            let path = match part {
                "" => format!("{folder}/{rest}"),
                _ if rest.is_empty() || rest.starts_with('/') => format!("{folder}{rest}"),
                _ => return None,
            };
            Some(MountedFile { path, ..file })
        };
        Ok(files.into_iter().filter_map(place).collect())
    }

    /// The files of a volume, with relative paths.
    fn volume(&self, kind: Kind, reference: &Node) -> Result<Vec<MountedFile>, ParseError> {
        let files = self.data(kind, reference).map_or(&[][..], |data| &data.files);
        let items = reference.key("items").items()?;
        let chosen = |item: &Node| {
            let key = item.key("key").text()?;
            let path = item.key("path").text()?;
            Some(MountedFile { path: path.to_owned(), ..files.iter().find(|file| file.path == key)?.clone() })
        };
        Ok(if items.is_empty() { files.to_vec() } else { items.iter().filter_map(chosen).collect() })
    }
}

/// Attaches a source position to the value of a variable or argument, and marks the node as handled. The `applications`
/// module later reports unmodelled variables and arguments by name.
fn value(node: &Node, text: String) -> Sourced<String> {
    node.accept();
    Sourced::new(text, node.place())
}

/// The value of a variable, unless it is secret.
fn public(variable: &Variable) -> Option<&str> {
    variable.secret.is_none().then_some(&variable.value.value)
}

/// The value of a variable, even if it is secret.
fn exposed(variable: &Variable) -> Option<&str> {
    variable.secret.as_ref().map_or(Some(&variable.value.value), Secret::expose)
}

/// Replaces each `$(NAME)` that `value` can resolve, and replaces `$$` with `$`.
fn expand(text: &str, program: &Program, value: fn(&Variable) -> Option<&str>) -> String {
    let mut expanded = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$') {
        expanded.push_str(before);
        let reference = after.strip_prefix('(').and_then(|inner| inner.split_once(')'));
        let known = reference.and_then(|(name, after)| Some((value(program.variable(name)?)?, after)));
        let (part, after) = match known.filter(|(known, _)| expanded.len() + known.len() <= VALUE_BYTES_MAX) {
            Some(known) => known,
            None => ("$", after.strip_prefix('$').unwrap_or(after)),
        };
        expanded.push_str(part);
        rest = after;
    }
    expanded + rest
}

/// Decodes base64 as Kubernetes does: it requires padding, and skips line breaks.
pub(crate) fn base64_bytes(text: &str) -> Option<Vec<u8>> {
    let config = GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true);
    GeneralPurpose::new(&base64::alphabet::STANDARD, config).decode(text.replace(['\r', '\n'], "")).ok()
}

/// Decodes base64; `None` unless the result is text.
pub(crate) fn base64(text: &str) -> Option<String> {
    String::from_utf8(base64_bytes(text)?).ok()
}
