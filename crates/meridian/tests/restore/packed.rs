//! Snapshots that were compressed, and what looks like one.

use std::fs;
use std::io::{Cursor, Write};

use flate2::Compression;
use flate2::write::GzEncoder;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use crate::support::{Store, content};

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).expect("in memory");
    encoder.finish().expect("in memory")
}

fn zstd(bytes: &[u8]) -> Vec<u8> {
    compress_to_vec(bytes, CompressionLevel::Fastest)
}

fn zip(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in files {
        archive.start_file(*name, SimpleFileOptions::default()).expect("begun");
        archive.write_all(bytes).expect("in memory");
    }
    archive.finish().expect("in memory").into_inner()
}

#[test]
fn each_format_is_unpacked_whatever_the_file_is_called() {
    let plain = Store::of("snapshot.db");
    plain.restore(&[]).expect("restored");
    let want = content(plain.restored());
    let bytes = fs::read(&plain.source).expect("a snapshot");
    let (first, second) = bytes.split_at(10_000);
    for (packed, format) in [
        (gzip(&bytes), "gzip"),
        ([gzip(first), gzip(second)].concat(), "gzip in two parts"),
        (zstd(&bytes), "zstd"),
        (
            [zstd(first), b"\x50\x2a\x4d\x18\x01\0\0\0x".to_vec(), zstd(second)].concat(),
            "zstd in parts",
        ),
        (zip(&[("backup/snapshot.db", &bytes)]), "zip"),
        (zip(&[("__MACOSX/._s.db", b"x"), ("s.db", &bytes)]), "zip of macOS"),
    ] {
        let store = Store::of("snapshot.db");
        fs::write(&store.source, packed).expect("written");
        let said = store.restore(&[]).unwrap_or_else(|why| panic!("{format}: {why}"));
        assert!(said.contains("unpacking: 100 %"), "{format}: {said}");
        assert_eq!(content(store.restored()), want, "{format}");
    }
}

/// No message names a place that the operator cannot look at, or advises to do without the
/// checksum.
#[test]
fn invalid_contents_are_refused_with_the_cause() {
    let bytes = fs::read(Store::of("snapshot.db").source).expect("a snapshot");
    let mut changed = bytes.clone();
    changed[9000] ^= 1;
    let packed = gzip(&bytes);
    let tar = [&[b'x'; 257][..], b"ustar", &[0; 250]].concat();
    for (file, words) in [
        (packed[..packed.len() / 2].to_vec(), ["cannot be unpacked", "get another copy"]),
        (zstd(&bytes)[..4000].to_vec(), ["cannot be unpacked", "get another copy"]),
        (gzip(&changed), ["snapshot.db (unpacked) is not what was saved", "get another copy"]),
        (gzip(&bytes[..bytes.len() - 20]), ["snapshot.db (unpacked)", "et another copy"]),
        (gzip(b"hello"), ["holds neither an etcd's snapshot", "is it the right file?"]),
        (gzip(b""), ["holds an empty file", "get another copy"]),
        (gzip(&tar), ["holds a tar archive", "tar -xf"]),
        (tar, ["holds a tar archive", "tar -xf"]),
        (zip(&[("a", &bytes), ("b", &bytes)]), ["should hold one file", "holds a, b"]),
        (zip(&[]), ["should hold one file", "holds none"]),
        (b"\xfd7zXZ\0....".to_vec(), ["is a file of xz", "xz -d"]),
    ] {
        let store = Store::of("snapshot.db");
        fs::write(&store.source, file).expect("written");
        store.refused(&[], &words);
        let why = store.restore(&[]).expect_err("refused");
        assert!(!why.contains("skip-hash-check") && !why.contains("/proc/"), "{why}");
    }
}
