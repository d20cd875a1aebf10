//! A `JsonSchema` derive that keeps schema generation out of the optimised crates.
//!
//! schemars derives non-generic functions, which are compiled in the crate that defines the type. In `models` they
//! would be almost a third of the machine code, fully optimised, although only `gameday list` calls them. Generic and
//! `#[inline]` functions are compiled by their caller instead. So this macro applies schemars' derive to a generic copy
//! of the type and forwards to that copy. The schema is the same.

use proc_macro::TokenStream;
use quote::{format_ident, quote};
use syn::punctuated::Punctuated;
use syn::{Attribute, Data, DeriveInput, Meta, Token, Visibility, parse_macro_input, parse_quote};

/// Implements `schemars::JsonSchema` for a type without generic parameters.
#[proc_macro_derive(JsonSchema, attributes(schemars, serde))]
pub fn json_schema(input: TokenStream) -> TokenStream {
    let original = parse_macro_input!(input as DeriveInput);
    let name = original.ident.clone();
    let copy = match generic_copy(original) {
        Ok(copy) => copy,
        Err(error) => return error.into_compile_error().into(),
    };
    let copy_name = &copy.ident;
    let target = quote!(<#copy_name<0> as ::schemars::JsonSchema>);
    let expanded = quote! {
        const _: () = {
            #[derive(::schemars::JsonSchema)]
            #[allow(dead_code, clippy::all, reason = "never constructed; the original type is linted")]
            #copy

            impl ::schemars::JsonSchema for #name {
                #[inline]
                fn inline_schema() -> bool {
                    #target::inline_schema()
                }

                #[inline]
                fn schema_name() -> ::std::borrow::Cow<'static, str> {
                    #target::schema_name()
                }

                #[inline]
                fn schema_id() -> ::std::borrow::Cow<'static, str> {
                    #target::schema_id()
                }

                #[inline]
                fn json_schema(generator: &mut ::schemars::SchemaGenerator) -> ::schemars::Schema {
                    #target::json_schema(generator)
                }
            }
        };
    };
    expanded.into()
}

/// Copies a type definition and makes it generic by adding an unused const parameter. The copy keeps the original's
/// schema name and defaults.
fn generic_copy(mut copy: DeriveInput) -> syn::Result<DeriveInput> {
    if !copy.generics.params.is_empty() {
        return Err(syn::Error::new_spanned(copy.generics, "use schemars::JsonSchema for a generic type"));
    }
    let name = copy.ident.to_string();
    copy.attrs.retain(affects_schema);
    if let Data::Enum(data) = &mut copy.data {
        data.variants.iter_mut().for_each(|variant| variant.attrs.retain(affects_schema));
    }
    let mut is_renamed = false;
    for attribute in copy.attrs.iter_mut().filter(|attribute| !attribute.path().is_ident("doc")) {
        let mut options = attribute.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated)?;
        for option in &mut options {
            is_renamed |= option.path().is_ident("rename");
            if matches!(option, Meta::Path(path) if path.is_ident("default")) {
                let default = format!("{name}::default");
                *option = parse_quote!(default = #default);
            }
        }
        let path = attribute.path();
        *attribute = parse_quote!(#[#path(#options)]);
    }
    if !is_renamed {
        copy.attrs.push(parse_quote!(#[serde(rename = #name)]));
    }
    copy.vis = Visibility::Inherited;
    copy.ident = format_ident!("SchemaOf{name}");
    copy.generics = parse_quote!(<const UNUSED: u8>);
    Ok(copy)
}

fn affects_schema(attribute: &Attribute) -> bool {
    ["doc", "serde", "schemars"].iter().any(|name| attribute.path().is_ident(name))
}
