//! Parses X.509 v3 extensions.

use std::collections::HashSet;

use crate::constraints::Constraints;
use crate::der::{self, Der, context, explicit};
use crate::names::AlternativeNames;

/// An identifier under 2.5.29.
const fn standard(number: u8) -> [u8; 3] {
    [0x55, 0x1d, number]
}
const AUTHORITY_INFORMATION: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 1, 1];
const ANY_USAGE: &[u8] = &[0x55, 0x1d, 0x25, 0];
const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];

/// The `keyCertSign` bit of the key usage.
const SIGNS_CERTIFICATES: usize = 5;
/// Maximum policies, and mappings, per certificate: validation is quadratic in them.
const MAX_POLICIES: usize = 1000;
/// Number of defined key usage bits.
const USAGES: usize = 9;

/// The role that a certificate is verified for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// `serverAuth`
    Server,
    /// `clientAuth`
    Client,
}

/// The supported extensions of a certificate.
#[derive(Clone, Debug, Default)]
pub(crate) struct Extensions<'a> {
    pub(crate) basic_constraints: Option<BasicConstraints>,
    /// The `keyCertSign` bit; `None` if no key usage is set.
    pub(crate) signs_certificates: Option<bool>,
    /// The extended key usages, as object identifiers.
    usages: Vec<&'a [u8]>,
    pub(crate) names: AlternativeNames<'a>,
    pub(crate) constraints: Option<Constraints<'a>>,
    pub(crate) subject_key_id: &'a [u8],
    pub(crate) authority_key_id: &'a [u8],
    pub(crate) policies: Policies<'a>,
    /// The first unsupported critical extension.
    pub(crate) unhandled: Option<&'a [u8]>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct BasicConstraints {
    pub(crate) is_ca: bool,
    /// Maximum number of intermediate CAs below this certificate.
    pub(crate) path_length: Option<i64>,
}

/// Certificate policies and policy constraints.
#[derive(Clone, Debug, Default)]
pub(crate) struct Policies<'a> {
    pub(crate) own: Vec<&'a [u8]>,
    /// From a policy of the issuer to one of the subject.
    pub(crate) mappings: Vec<(&'a [u8], &'a [u8])>,
    pub(crate) require_explicit: Option<i64>,
    pub(crate) inhibit_mapping: Option<i64>,
    pub(crate) inhibit_any: Option<i64>,
}

impl<'a> Extensions<'a> {
    pub(crate) fn parse(list: Der<'a>) -> Result<Self, &'static str> {
        let mut list = { list }.read(der::SEQUENCE).ok_or("malformed extensions")?;
        let mut all = Self::default();
        let mut seen = HashSet::new();
        while !list.is_empty() {
            let (oid, critical, value) = extension(&mut list).ok_or("malformed extension")?;
            if !seen.insert(oid) {
                return Err("duplicate extension");
            }
            if !all.parse_extension(oid, critical, value)? && critical {
                all.unhandled = all.unhandled.or(Some(oid));
            }
        }
        Ok(all)
    }

    /// Checks the extended key usage. A certificate without one allows every purpose.
    pub(crate) fn allows(&self, purpose: Purpose) -> bool {
        let wanted = match purpose {
            Purpose::Server => SERVER_AUTH,
            Purpose::Client => CLIENT_AUTH,
        };
        self.usages.is_empty()
            || self.usages.iter().any(|usage| [ANY_USAGE, wanted].contains(usage))
    }

    /// Parses one extension. Returns false if it is unsupported.
    fn parse_extension(
        &mut self,
        oid: &[u8],
        critical: bool,
        value: Der<'a>,
    ) -> Result<bool, &'static str> {
        if oid == AUTHORITY_INFORMATION {
            let well_formed = !critical && authority_information(value).is_some();
            return well_formed.then_some(true).ok_or("invalid authority information access");
        }
        let &[first, second, number] = oid else { return Ok(false) };
        if standard(number) != [first, second, number] {
            return Ok(false);
        }
        match number {
            14 if critical => return Err("subject key identifier marked critical"),
            14 => {
                let key = { value }.read(der::OCTET_STRING);
                self.subject_key_id = key.ok_or("invalid subject key identifier")?.0;
            }
            15 => {
                let usage = key_usage(value).ok_or("invalid key usage")?;
                self.signs_certificates = usage;
            }
            17 => {
                self.names = AlternativeNames::parse(value)?;
                return Ok(!self.names.is_empty());
            }
            19 => {
                self.basic_constraints =
                    Some(basic_constraints(value).ok_or("invalid basic constraints")?)
            }
            30 => {
                let (constraints, supported) = Constraints::parse(value)?;
                self.constraints = Some(constraints);
                return Ok(supported);
            }
            31 => distribution_points(value).ok_or("invalid CRL distribution points")?,
            35 if critical => return Err("authority key identifier marked critical"),
            35 => {
                self.authority_key_id =
                    authority_key_id(value).ok_or("invalid authority key identifier")?
            }
            37 => self.usages = usages(value).ok_or("invalid extended key usages")?,
            32 | 33 | 36 | 54 => {
                self.policies.parse_extension(number, value).ok_or("invalid policies")?
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}

impl<'a> Policies<'a> {
    fn parse_extension(&mut self, number: u8, mut value: Der<'a>) -> Option<()> {
        if number == 54 {
            self.inhibit_any = Some(value.number(der::INTEGER)?);
            return Some(());
        }
        let mut list = value.read(der::SEQUENCE)?;
        if number == 36 {
            for (tag, limit) in [(0, &mut self.require_explicit), (1, &mut self.inhibit_mapping)] {
                if list.has(context(tag)) {
                    *limit = Some(list.number(context(tag))?);
                }
            }
            return Some(());
        }
        while !list.is_empty() {
            let mut item = list.read(der::SEQUENCE)?;
            let policy = item.long_oid()?;
            if number == 33 {
                self.mappings.push((policy, item.long_oid()?));
            } else {
                self.own.push(policy);
            }
            if self.own.len().max(self.mappings.len()) > MAX_POLICIES {
                return None;
            }
        }
        let different: HashSet<_> = self.own.iter().collect();
        (different.len() == self.own.len()).then_some(())
    }
}

fn extension<'a>(list: &mut Der<'a>) -> Option<(&'a [u8], bool, Der<'a>)> {
    let mut one = list.read(der::SEQUENCE)?;
    Some((one.oid()?, one.boolean()?, one.read(der::OCTET_STRING)?))
}

/// The `keyCertSign` bit; `Some(None)` if no bit is set, which allows any usage.
#[expect(clippy::option_option, reason = "malformed, without a usage, and with one")]
fn key_usage(mut value: Der<'_>) -> Option<Option<bool>> {
    let (bytes, _) = value.bits()?;
    let has = |bit: usize| bytes.get(bit / 8).is_some_and(|byte| byte & (0x80 >> (bit % 8)) != 0);
    Some((0..USAGES).any(has).then(|| has(SIGNS_CERTIFICATES)))
}

fn basic_constraints(mut value: Der<'_>) -> Option<BasicConstraints> {
    let mut both = value.read(der::SEQUENCE)?;
    let is_ca = both.boolean()?;
    let path_length = if both.has(der::INTEGER) {
        Some(both.number(der::INTEGER).filter(|length| *length >= 0)?)
    } else {
        None
    };
    Some(BasicConstraints { is_ca, path_length })
}

fn usages<'a>(mut value: Der<'a>) -> Option<Vec<&'a [u8]>> {
    let mut list = value.read(der::SEQUENCE)?;
    let mut all = Vec::new();
    while !list.is_empty() {
        all.push(list.oid()?);
    }
    Some(all)
}

fn authority_key_id<'a>(mut value: Der<'a>) -> Option<&'a [u8]> {
    let key = value.read(der::SEQUENCE)?.optional(context(0))?;
    Some(key.map_or(&[], |key| key.0))
}

/// Only validates the syntax; the contents are unused.
fn distribution_points(mut value: Der<'_>) -> Option<()> {
    let mut points = value.read(der::SEQUENCE)?;
    while !points.is_empty() {
        let name = points.read(der::SEQUENCE)?.optional(explicit(0))?;
        let Some(mut name) = name else { continue };
        let mut full = name.read(explicit(0))?;
        while full.has(context(6)) {
            full.read(context(6))?;
        }
    }
    Some(())
}

/// Only validates the syntax; the contents are unused.
fn authority_information(mut value: Der<'_>) -> Option<()> {
    let mut all = value.read(der::SEQUENCE)?;
    while !all.is_empty() {
        let mut one = all.read(der::SEQUENCE)?;
        one.oid()?;
        one.optional(context(6))?;
    }
    Some(())
}
