//! Lists the files of the web page, so that `src/assets.rs` can embed them.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

/// The dashboard's files, relative to this crate.
const PAGE: &str = "../../dashboard/page";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed={PAGE}");
    let out = env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?;
    fs::write(Path::new(&out).join("dashboard.rs"), format!("&[{}]", page_files("")?))?;
    Ok(())
}

/// Returns a `(path, contents)` expression for each file below `folder`, in the order of the names.
fn page_files(folder: &str) -> std::io::Result<String> {
    let mut items = Vec::new();
    for entry in fs::read_dir(Path::new(PAGE).join(folder))? {
        let entry = entry?;
        let name = format!("{folder}{}", entry.file_name().display());
        if entry.file_type()?.is_dir() {
            items.push(page_files(&format!("{name}/"))?);
        } else if !name.ends_with(".d.ts") {
            let path = format!(r#"concat!(env!("CARGO_MANIFEST_DIR"), "/{PAGE}/", {name:?})"#);
            items.push(format!("({name:?}, include_bytes!({path})),"));
        }
    }
    items.sort();
    Ok(items.concat())
}
