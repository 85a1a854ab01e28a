//! Has an `async fn` compiled once, in its own crate.
//!
//! The compiler makes machine code for the body of an `async fn` in every crate that awaits it,
//! and with it for all the functions that the body awaits in turn. A function that returns a
//! `dyn Future` ends that chain. It costs one allocation for each call, so it is for large
//! functions that other crates await, and not for the way of a request.

use proc_macro::TokenStream;
use quote::{ToTokens, quote};
use syn::visit_mut::{self, VisitMut};
use syn::{
    Error, FnArg, ItemFn, Lifetime, ParenthesizedGenericArguments, Pat, ReceiverKind, ReturnType,
    Stmt, TypeImplTrait, TypeReference, parse_macro_input, parse_quote,
};

/// Makes an `async fn` return a boxed future, which is `Send` unless the attribute is written
/// `#[boxed(local)]`. Callers await it as before.
///
/// A generic function is refused, because each caller would compile it all the same.
#[proc_macro_attribute]
pub fn boxed(option: TokenStream, function: TokenStream) -> TokenStream {
    let mut function = parse_macro_input!(function as ItemFn);
    match rewrite(&mut function, &option.to_string()) {
        Ok(()) => function.into_token_stream().into(),
        Err(why) => Error::new_spanned(&function.sig.ident, why).into_compile_error().into(),
    }
}

fn rewrite(function: &mut ItemFn, option: &str) -> Result<(), &'static str> {
    let send = match option {
        "" => quote!(+ Send),
        "local" => quote!(),
        _ => return Err("write #[boxed] or #[boxed(local)]"),
    };
    let signature = &mut function.sig;
    signature.asyncness.take().ok_or("only an async fn can be boxed")?;

    let mut parameters = Parameters::default();
    signature.inputs.iter_mut().for_each(|input| parameters.visit_fn_arg_mut(input));
    if parameters.has_impl_trait || !signature.generics.params.is_empty() {
        return Err("a generic function is compiled in each caller: take a `dyn` parameter");
    }
    signature.generics = parse_quote!(<'future>);
    let receiver = signature.receiver().map(|receiver| &receiver.kind);
    if receiver.is_some_and(|kind| !matches!(kind, ReceiverKind::Reference(..))) {
        signature.generics.where_clause = Some(parse_quote!(where Self: 'future));
    }

    let output = match &signature.output {
        ReturnType::Default => quote!(()),
        ReturnType::Type(_, output) => quote!(#output),
    };
    signature.output =
        parse_quote!(-> std::pin::Pin<Box<dyn Future<Output = #output> #send + 'future>>);

    let captures = signature.inputs.iter_mut().map(capture).collect::<Result<Vec<_>, _>>()?;
    let body = &function.block.stmts;
    *function.block = parse_quote!({ Box::pin(async move { #(#captures)* #(#body)* }) });
    Ok(())
}

/// Moves a whole argument into the future. An `async` block takes only the fields that it names, so
/// a lock in another field would be released before the body has run.
fn capture(input: &mut FnArg) -> Result<Stmt, &'static str> {
    let FnArg::Typed(typed) = input else { return Ok(parse_quote!(let _whole = &self;)) };
    let Pat::Ident(binding) = &mut *typed.pat else { return Err("give each parameter a name") };
    let mutability = binding.mutability.take();
    let name = &binding.ident;
    Ok(parse_quote!(let #mutability #name = #name;))
}

/// Gives all that a function borrows the lifetime of its future.
#[derive(Default)]
struct Parameters {
    has_impl_trait: bool,
}

impl VisitMut for Parameters {
    fn visit_receiver_mut(&mut self, receiver: &mut syn::Receiver) {
        if let ReceiverKind::Reference(_, lifetime, _) = &mut receiver.kind {
            *lifetime = Some(parse_quote!('future));
        }
        visit_mut::visit_receiver_mut(self, receiver);
    }

    fn visit_type_reference_mut(&mut self, reference: &mut TypeReference) {
        reference.lifetime.get_or_insert_with(|| parse_quote!('future));
        visit_mut::visit_type_reference_mut(self, reference);
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = parse_quote!('future);
        }
    }

    /// The reference in `dyn Fn(&T)` lives only as long as one call.
    fn visit_parenthesized_generic_arguments_mut(&mut self, _: &mut ParenthesizedGenericArguments) {
    }

    fn visit_type_impl_trait_mut(&mut self, _: &mut TypeImplTrait) {
        self.has_impl_trait = true;
    }
}
