/** Controls that filter and sort a list. Their state is stored in the URL's query parameters. */
import { type Choices, Select } from './form-controls.js';
import { currentRoute, updateQuery } from './router.js';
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
