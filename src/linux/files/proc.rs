//! The content of `/proc` and `/sys`, and the generated files of `/etc`. See proc(5).

use std::rc::Rc;

use crate::arguments::Fd;
use crate::call::Call;
use crate::files::generated::Generated;

/// What is at an absolute path, given by its components. For `["etc"]`, a directory adds its names to the real ones.
pub(super) fn find(call: &Call<'_>, path: &[&str]) -> Option<Generated> {
    let directory =
        |names: &[&str]| Generated::Directory(names.iter().map(|&it| it.into()).collect());
    let ["proc", rest @ ..] = path else { return None };
    let (id, rest) = match rest {
        [] => return Some(directory(&["self"])),
        ["self"] => return Some(Generated::Link(call.pid.to_string().into())),
        [id, rest @ ..] => (id.parse().ok()?, rest),
    };
    let process = call.kernel.processes.get(&id)?;
    Some(match rest {
        [] => directory(&["cwd", "exe", "fd"]),
        ["cwd"] => Generated::Link(process.directories.working.path()?),
        ["exe"] => Generated::Link(process.program.executable.clone()),
        ["fd"] => Generated::Directory(
            process.descriptors.iter().map(|(fd, _)| fd.0.to_string()).collect(),
        ),
        ["fd", fd] => {
            Generated::Descriptor(Rc::clone(process.descriptors.get(Fd(fd.parse().ok()?)).ok()?))
        }
        _ => return None,
    })
}
