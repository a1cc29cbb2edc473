/** Lists the targets of an action. A long list is folded, so that the dialog's fields stay in view. */

const UNFOLDED_NAMES_MAX = 20;

export function NameList({ names }: { readonly names: readonly string[] }) {
  const list = <p class="names">{names.join(', ')}</p>;
  if (names.length <= UNFOLDED_NAMES_MAX) return list;
  return (
    <details>
      <summary>Their names</summary>
      {list}
    </details>
  );
}
