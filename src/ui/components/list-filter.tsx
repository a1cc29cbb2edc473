/** Controls that filter, sort and page a list. Their state is in the URL's query parameters. */

import type { PagePosition } from '../../common/model/ui-views.js';
import { formatInteger } from '../format/number-format.js';
import { buildHref, currentRoute, updateQuery } from '../router.js';
import { type Choices, Select } from './form-controls.js';
import { Icon } from './status-icons.js';

/** Sets a query parameter and resets the list to its first page. */
const setListParam = (name: string, value: string) =>
  updateQuery({ [name]: value, before: '', from: '', othersFrom: '', after: '', open: '' });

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

/** Returns the link to the page of the current list that begins after `from` rows. */
export function buildPageHref(from: number, param = 'from'): string {
  const { page, names, query } = currentRoute.value;
  return buildHref(page, names, { ...query, open: '', [param]: from > 0 ? `${from}` : '' });
}

interface PagerProps {
  readonly position: PagePosition;
  /** The query parameter that holds the position, if the page has a second list. */
  readonly param?: string;
}

/** Links to the previous and the next page. */
export function Pager({ position: { from, matching }, param }: PagerProps) {
  const end = Math.min(from + PAGE_ROWS, matching);
  if (from === 0 && end === matching) return null;
  return (
    <p class="pages">
      {from > 0 && <a href={buildPageHref(from - PAGE_ROWS, param)}>Previous</a>}
      <span>
        {formatInteger(from + 1)} to {formatInteger(end)} of {formatInteger(matching)}
      </span>
      {end < matching && <a href={buildPageHref(end, param)}>Next</a>}
    </p>
  );
}
