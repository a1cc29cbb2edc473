/** Form controls: a text field, a select box and a file picker. */
import type { Signal } from '@preact/signals';
import { canAct } from '../data/view-feed.js';

interface FieldProps {
  readonly label: string;
  readonly text: Signal<string>;
  readonly isRequired?: boolean;
}

export function Field({ label, text, isRequired = false }: FieldProps) {
  return (
    <label>
      {label}
      <input
        autocomplete="off"
        required={isRequired}
        // A browser counts spaces as a value.
        pattern={isRequired ? '.*\\S.*' : undefined}
        value={text}
        onInput={({ currentTarget }) => {
          text.value = currentTarget.value;
        }}
      />
    </label>
  );
}

export interface Choices {
  readonly label: string;
  readonly options: readonly (readonly [value: string, text: string])[];
}

export interface SelectProps extends Choices {
  readonly value: string;
  readonly onSelect: (value: string) => void;
}

export function Select({ label, options, value, onSelect }: SelectProps) {
  return (
    <label class="pick">
      {label}{' '}
      <select value={value} onChange={({ currentTarget }) => onSelect(currentTarget.value)}>
        {options.map(([option, text]) => (
          <option key={option} value={option}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}

interface FileButtonProps {
  readonly text: string;
  readonly onFile: (file: File) => void;
}

export function FileButton({ text, onFile }: FileButtonProps) {
  return (
    <label class="button">
      {text}
      <input
        type="file"
        class="visually-hidden"
        disabled={!canAct.value}
        onChange={({ currentTarget }) => {
          const [file] = currentTarget.files ?? [];
          currentTarget.value = '';
          if (file !== undefined) onFile(file);
        }}
      />
    </label>
  );
}
