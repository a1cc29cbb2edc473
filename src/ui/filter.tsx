/** Controls that filter and sort a list. Their state is stored in the URL's query parameters. */
import { type Choices, Select } from './fields.js';
import { place, refine } from './router.js';
import { Sign } from './status-icons.js';

/** Sets a query parameter and resets the list to its first page. */
const choose = (name: string, value: string) =>
  refine({ [name]: value, before: '', from: '', after: '' });

export function Filter({ label }: { readonly label: string }) {
  return (
    <label class="filter">
      <Sign name="find" />
      <input
        type="search"
        aria-label={label}
        placeholder={label}
        value={place.value.query.find ?? ''}
        onInput={({ currentTarget }) => choose('find', currentTarget.value)}
      />
    </label>
  );
}

type Picking = Choices & { readonly name: string };

export function Pick({ name, ...choices }: Picking) {
  const value = place.value.query[name] ?? '';
  return <Select {...choices} value={value} choose={(chosen) => choose(name, chosen)} />;
}
