/** Controls that filter, sort and page a list. Their state is in the URL's query parameters. */

import { formatInteger } from '../format/number-format.js';
import { buildHref, currentRoute, updateQuery } from '../router.js';
import { type Choices, Select } from './form-controls.js';
import { Icon } from './status-icons.js';

/** Sets a query parameter and resets the list to its first page. */
const setListParam = (name: string, value: string) =>
  updateQuery({ [name]: value, before: '', from: '', after: '' });

export function Filter({ label }: { readonly label: string }) {
  return (
    <label class="filter">
      <Icon name="find" />
      <input
        type="search"
        aria-label={label}
        placeholder={label}
        value={currentRoute.value.query.find ?? ''}
        onInput={({ currentTarget }) => setListParam('find', currentTarget.value)}
      />
    </label>
  );
}

type QuerySelectProps = Choices & { readonly name: string };

export function QuerySelect({ name, ...choices }: QuerySelectProps) {
  const value = currentRoute.value.query[name] ?? '';
  return <Select {...choices} value={value} onSelect={(option) => setListParam(name, option)} />;
}

const PAGE_ROWS = 200;

/** Links to the previous and the next page. `rows` is the number of rows on this page. */
export function Pager({ rows, matching }: { readonly rows: number; readonly matching: number }) {
  const { page, names, query } = currentRoute.value;
  const start = Number(query.from ?? 0);
  const end = start + rows;
  if (start === 0 && end >= matching) return null;
  const toHref = (from: number) =>
    buildHref(page, names, { ...query, from: from > 0 ? `${from}` : '' });
  return (
    <p class="pages">
      {start > 0 && <a href={toHref(start - PAGE_ROWS)}>Previous</a>}
      <span>
        {formatInteger(start + 1)} to {formatInteger(end)} of {formatInteger(matching)}
      </span>
      {end < matching && <a href={toHref(end)}>Next</a>}
    </p>
  );
}
