/** Loads the values that a view does not include: earlier, binary and long ones. */
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useEffect } from 'preact/hooks';
import { asSentence } from '../../../common/format/sentence-case.js';
import { splitPath } from '../../../common/model/path.js';
import { Icon } from '../../components/status-icons.js';
import { apiPath, request } from '../../data/api-client.js';
import { type Contents, toContents } from './value-text.js';

export const nodeApiPath = (path: string, query: Record<string, string> = {}) =>
  apiPath(['nodes', ...splitPath(path)], query);

/** Identifies one value of a node. `text` is present if the view has included it. */
export interface ValueRef {
  readonly revision: number;
  readonly text?: string;
}

export async function fetchContents(path: string, { revision, text }: ValueRef): Promise<Contents> {
  if (text !== undefined) return text;
  const response = await request(nodeApiPath(path, { at: String(revision) }));
  return toContents(await response.arrayBuffer());
}

interface StoredValueProps {
  readonly path: string;
  readonly value: ValueRef;
  readonly children: (contents: Contents) => ComponentChildren;
}

/** Renders `children` with a value. Until then, it shows that the value is loading or has failed. */
export function StoredValue({ path, value, children }: StoredValueProps) {
  if (value.text !== undefined) return <>{children(value.text)}</>;
  return (
    <FetchedValue key={`${value.revision} ${path}`} path={path} value={value}>
      {children}
    </FetchedValue>
  );
}

function FetchedValue({ path, value, children }: StoredValueProps) {
  const result = useSignal<Contents | Error | undefined>(undefined);
  const load = async () => {
    result.value = undefined;
    result.value = await fetchContents(path, value).catch((error: Error) => error);
  };
  useEffect(() => void load(), []);
  if (result.value === undefined) return <p class="faint">Loading …</p>;
  if (!(result.value instanceof Error)) return <>{children(result.value)}</>;
  return (
    <p class="error" role="alert">
      <Icon name="risk" />
      <span>
        {describeLoadError(result.value)}{' '}
        <button type="button" onClick={load}>
          Retry
        </button>
      </span>
    </p>
  );
}

export const describeLoadError = ({ message }: Error): string =>
  `The value could not be loaded. ${asSentence(message)}`;
