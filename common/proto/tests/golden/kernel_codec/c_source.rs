//! Writes C structs, encoders and decoders for the postcard encoding of traced types.
//!
//! | Rust | C |
//! |---|---|
//! | enum | `kind`, and a union of the variants |
//! | `Option<T>` | `is_some` and `value` |
//! | `Vec<T>`, sent | `items` and `count` |
//! | `Vec<T>`, received | `struct eggs_list`, a reader of items that are known to decode |
//! | bytes, text | `struct eggs_bytes`, which points into the message |
//!
//! So the decoders allocate no memory.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use eggs_proto::{Refusal, encode};
use heck::ToSnakeCase;
use serde_reflection::{ContainerFormat, Format, Named, Registry, VariantFormat};

use super::{APPENDED, RECEIVED, SENT};

/// Whether a type is encoded or decoded.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CodecUse {
    Put,
    Get,
}

/// A C type with its encoder or decoder.
struct CType {
    /// Its part in the names of types that contain it.
    name: String,
    /// What precedes the name of a variable.
    declaration: String,
    /// Encodes or decodes the value `@`.
    statement: String,
}

impl CType {
    fn member(&self, name: &str) -> String {
        format!("\t{}{name};\n", self.declaration)
    }

    fn code(&self, value: &str) -> String {
        format!("\t{};\n", self.statement.replace('@', value))
    }
}

/// The two files.
pub struct CSource<'a> {
    registry: &'a Registry,
    /// The registry has all variants only of these enums.
    traced: &'a [&'a str],
    declared: BTreeSet<String>,
    header: String,
    code: String,
}

impl<'a> CSource<'a> {
    pub fn new(registry: &'a Registry, traced: &'a [&'a str]) -> Self {
        Self {
            registry,
            traced,
            declared: BTreeSet::new(),
            header: String::new(),
            code: String::new(),
        }
    }

    pub fn limit(&mut self, name: &str, value: impl Display) {
        self.declare(format!("#define EGGS_{name} {value}U\n"));
    }

    pub fn message(&mut self, name: &str, usage: CodecUse) {
        self.container(name, usage);
    }

    pub fn variant_numbers(&mut self, name: &str) {
        let prefix = name.to_snake_case();
        let mut text = String::from("\nenum {\n");
        for (number, variant) in self.variants(name) {
            let variant = identifier(&variant.name);
            text += &format!("\twire_{prefix}_is_{variant} = {number},\n");
        }
        self.declare(text + "};\n");
    }

    pub fn errno_table(&mut self, refusals: &[Refusal]) {
        let errnos: BTreeMap<_, _> = refusals.iter().map(|r| (encode(r)[0], r.errno())).collect();
        let mut body = String::from("\tswitch (refusal) {\n");
        for (number, variant) in self.variants("Refusal") {
            let (name, errno) = (identifier(&variant.name), errnos[&(*number as u8)]);
            body += &format!("\tcase wire_refusal_is_{name}:\n\t\treturn {errno};\n");
        }
        body += "\tdefault:\n\t\treturn EIO;\n\t}\n";
        self.function("int wire_refusal_errno(u32 refusal)", &body);
    }

    /// Returns the header and the code.
    pub fn finish(self) -> (String, String) {
        let Self { header, code, .. } = self;
        let licence = "SPDX-License-Identifier: GPL-2.0-only";
        let note = "/* Generated from common/proto by `make reference`. Do not edit. */";
        (
            format!(
                "/* {licence} */\n{note}\n#ifndef EGGSFS_PROTOCOL_H\n#define EGGSFS_PROTOCOL_H\n\n\
                 #include \"codec/wire.h\"\n\n{header}\n#endif\n"
            ),
            format!("// {licence}\n{note}\n#include \"protocol.h\"\n{code}"),
        )
    }

    /// Adds a text to the header, once. Returns true if it is new.
    fn declare(&mut self, text: String) -> bool {
        if !self.declared.contains(&text) {
            self.header += &text;
        }
        self.declared.insert(text)
    }

    fn function(&mut self, signature: &str, body: &str) {
        if self.declare(format!("{signature};\n")) {
            self.code += &format!("\n{signature}\n{{\n{body}}}\n");
        }
    }

    fn variants(&self, name: &str) -> &'a BTreeMap<u32, Named<VariantFormat>> {
        match &self.registry[name] {
            ContainerFormat::Enum(variants) if self.traced.contains(&name) => variants,
            _ => panic!("add the enum {name} to the traced types"),
        }
    }

    /// Defines the encoder or decoder of a struct. Its body names the struct `v`.
    fn codec(&mut self, name: &str, tag: &str, body: &str, usage: CodecUse) -> CType {
        let (function, stream, arguments) = match usage {
            CodecUse::Put => ("wire_put", "w", "struct eggs_writer *w, const"),
            CodecUse::Get => ("wire_get", "r", "struct eggs_reader *r,"),
        };
        let signature = format!("void {function}_{name}({arguments} struct {tag} *v)");
        self.function(&signature, body);
        CType {
            name: name.into(),
            declaration: format!("struct {tag} "),
            statement: format!("{function}_{name}({stream}, &@)"),
        }
    }

    fn define(&mut self, name: &str, members: &str, body: &str, usage: CodecUse) -> CType {
        self.declare(format!("\nstruct wire_{name} {{\n{members}}};\n"));
        self.codec(name, &format!("wire_{name}"), body, usage)
    }

    fn container(&mut self, name: &str, usage: CodecUse) -> CType {
        match &self.registry[name] {
            ContainerFormat::NewTypeStruct(inner) => self.format(inner, usage),
            ContainerFormat::Struct(fields) => self.fields(&name.to_snake_case(), fields, usage),
            ContainerFormat::Enum(_) => self.tagged_union(name, usage),
            other => panic!("no C type for {name}: {other:?}"),
        }
    }

    fn format(&mut self, format: &Format, usage: CodecUse) -> CType {
        let plain = |name: &str, declaration: &str, put: &str, get: &str| CType {
            name: name.into(),
            declaration: declaration.into(),
            statement: match usage {
                CodecUse::Put => format!("eggs_put_{put}"),
                CodecUse::Get => format!("@ = eggs_get_{get}"),
            },
        };
        match format {
            Format::Bool => plain("bool", "bool ", "u8(w, @)", "bool(r)"),
            Format::U8 => plain("u8", "u8 ", "u8(w, @)", "u8(r)"),
            Format::U32 => plain("u32", "u32 ", "int(w, @)", "int(r, 32)"),
            Format::U64 => plain("u64", "u64 ", "int(w, @)", "int(r, 64)"),
            Format::U128 => plain("u128", "u64 ", "int(w, @)", "saturated(r)"),
            Format::I64 => plain("s64", "s64 ", "signed(w, @)", "signed(r)"),
            Format::Bytes | Format::Str => {
                plain("bytes", "struct eggs_bytes ", "bytes(w, @)", "bytes(r)")
            }
            Format::TupleArray { content, size } if **content == Format::U8 => {
                let (put, get) = (format!("fixed(w, @, {size})"), format!("fixed(r, {size})"));
                plain(&format!("bytes{size}"), "const u8 *", &put, &get)
            }
            Format::Tuple(items) if items.iter().all(|item| *item == Format::U8) => {
                let (content, size) = (Box::new(Format::U8), items.len());
                self.format(&Format::TupleArray { content, size }, usage)
            }
            Format::Tuple(items) if items.len() == 2 => {
                let [a, b] = [0, 1].map(|index| self.format(&items[index], usage));
                let members = a.member("first") + &b.member("second");
                let body = a.code("v->first") + &b.code("v->second");
                self.define(
                    &format!("{}_and_{}", a.name, b.name),
                    &members,
                    &body,
                    usage,
                )
            }
            Format::Option(inner) => {
                let (flag, value) = (self.format(&Format::Bool, usage), self.format(inner, usage));
                let members = flag.member("is_some") + &value.member("value");
                let body =
                    flag.code("v->is_some") + "\tif (v->is_some)\n\t" + &value.code("v->value");
                self.define(&format!("option_{}", value.name), &members, &body, usage)
            }
            Format::Seq(item) => self.list(item, usage),
            Format::TypeName(name) => self.container(name, usage),
            other => panic!("no C type for {other:?}"),
        }
    }

    fn list(&mut self, item: &Format, usage: CodecUse) -> CType {
        let item = self.format(item, usage);
        let name = format!("list_{}", item.name);
        match usage {
            CodecUse::Put => {
                let members = format!("\tconst {}*items;\n\tu32 count;\n", item.declaration);
                let body = format!(
                    "\teggs_put_int(w, v->count);\n\tfor (u32 i = 0; i < v->count; i++)\n\t{}",
                    item.code("v->items[i]")
                );
                self.define(&name, &members, &body, usage)
            }
            CodecUse::Get => {
                let body = format!(
                    "{}\n\tv->count = eggs_get_count(r);\n\tv->items = *r;\n\
                     \tfor (u32 i = 0; i < v->count && !r->bad; i++)\n\t{}\tv->items.end = r->at;\n",
                    item.member("item __maybe_unused"),
                    item.code("item")
                );
                self.codec(&name, "eggs_list", &body, usage)
            }
        }
    }

    fn fields(&mut self, name: &str, fields: &[Named<Format>], usage: CodecUse) -> CType {
        let (mut members, mut body) = (String::new(), String::new());
        let fields = match fields {
            [head @ .., last] if is_appended(&last.value) => head,
            all => all,
        };
        for field in fields {
            let (name, value) = (identifier(&field.name), self.format(&field.value, usage));
            members += &value.member(&name);
            body += &value.code(&format!("v->{name}"));
        }
        self.define(name, &members, &body, usage)
    }

    fn tagged_union(&mut self, name: &str, usage: CodecUse) -> CType {
        let prefix = name.to_snake_case();
        let listed = SENT.iter().chain(RECEIVED).find(|row| row.0 == name);
        let (mut union, mut cases) = (String::new(), String::new());
        for variant in self.variants(name).values() {
            if listed.is_some_and(|(_, used)| used.split(' ').all(|used| used != variant.name)) {
                continue;
            }
            let member = identifier(&variant.name);
            let content = match &variant.value {
                VariantFormat::Unit => None,
                VariantFormat::NewType(inner) if is_appended(inner) => None,
                VariantFormat::NewType(inner) => Some(self.format(inner, usage)),
                VariantFormat::Struct(fields) => {
                    Some(self.fields(&format!("{prefix}_{member}"), fields, usage))
                }
                other => panic!("no C type for {name}: {other:?}"),
            };
            cases += &format!("\tcase wire_{prefix}_is_{member}:\n");
            if let Some(content) = content {
                union += &format!("\t{}", content.member(&member));
                cases += &format!("\t{}", content.code(&format!("v->{member}")));
            }
            cases += "\t\tbreak;\n";
        }
        let kind = self.format(&Format::U32, usage);
        let mut members = kind.member("kind");
        if !union.is_empty() {
            members += &format!("\tunion {{\n{union}\t}};\n");
        }
        let fail = match usage {
            CodecUse::Put => "w->bad = true",
            CodecUse::Get => "eggs_reader_fail(r)",
        };
        let body = kind.code("v->kind")
            + &format!("\tswitch (v->kind) {{\n{cases}\tdefault:\n\t\t{fail};\n\t}}\n");
        self.variant_numbers(name);
        self.define(&prefix, &members, &body, usage)
    }
}

fn is_appended(format: &Format) -> bool {
    matches!(format, Format::TypeName(name) if APPENDED.contains(&name.as_str()))
}

fn identifier(name: &str) -> String {
    match name.to_snake_case() {
        keyword if keyword == "inline" => "inlined".into(),
        kernel_macro if kernel_macro == "current" => "present".into(),
        name => name,
    }
}
