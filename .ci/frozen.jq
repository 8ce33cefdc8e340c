# Reads rustdoc's JSON, and prints one line for each public type or trait that a program can name in full: it may
# match all variants, write all fields, or implement all required items. Any other line for it breaks that program.
. as $crate
| def item: if . == null then null else $crate.index[tostring] end;
  def is_open: any(.attrs[]; . == "non_exhaustive");
  def names: map(item.name // "_") | join(", ");
  # Nothing if a field is private.
  def fields:
    if type == "string" then ""
    elif has("tuple") then .tuple | select(all(. != null)) | names
    else (.plain // .struct) | select(.has_stripped_fields | not) | .fields | names
    end;
  def is_required:
    .inner | .function.has_body == false or (.assoc_type and .assoc_type.type == null)
      or (.assoc_const and .assoc_const.value == null);
  # A trait that no public module has or re-exports is sealed: no program can implement it.
  def is_sealed:
    .id as $id
    | [$crate.index[].inner
       | (.module | select(. and (.is_stripped | not)) | .items[]),
         (.use | select(.) | .id, (select(.is_glob) | .id | item | .inner.module.items[]?))]
    | all(. != $id);

  .index[]
| select(.crate_id == 0 and (.inner | has("struct") or has("enum") or has("trait")))
# These files have the hidden interface between our own crates. Rustdoc lists their types, although only their re-exports are hidden.
| select(.span.filename // "" | endswith("/shared.rs") | not)
| .name as $name
| if .inner.trait then
    (select(is_sealed | not)
     | "trait \($name) requires: \(.inner.trait.items | map(select(item | is_required)) | sort_by(item.name) | names)"),
    (select(.inner.trait.is_dyn_compatible) | "trait \($name) can be dyn")
  elif .inner.struct then
    select(is_open | not) | "struct \($name): \(.inner.struct.kind | fields)"
  else
    (select((is_open or .inner.enum.has_stripped_variants) | not) | "enum \($name): \(.inner.enum.variants | names)"),
    (.inner.enum.variants[] | item | select(is_open | not) | "variant \($name)::\(.name): \(.inner.variant.kind | fields)")
  end
