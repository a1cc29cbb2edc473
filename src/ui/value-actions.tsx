/**
 * The web UI's actions on a node. Each previews its effect, and writes only if the node is still at
 * the version that the user saw.
 */
import { describeSize } from '../format/units.js';
import type { ValuesView, ValueVersion } from '../model/ui-views.js';
import { apiPath, ask } from './api-client.js';
import { command } from './commands.js';
import { type Answers, put } from './confirm-dialog.js';
import { Difference } from './difference.js';
import { frame } from './feed.js';
import { counted } from './numbers.js';
import { go, hrefOf } from './router.js';
import { textOf } from './value-text.js';

export type Value = NonNullable<ValuesView['value']>;

export const namesOf = (path: string): string[] => path.split('/').filter((name) => name !== '');
const where = () => frame.value?.cluster ?? '';

export const valuePath = (path: string, query: Record<string, string> = {}) =>
  apiPath(['nodes', ...namesOf(path)], query);

/** Fetches a node's current value, or the value written at `revision`. */
export async function bytesOf(path: string, revision?: number): Promise<ArrayBuffer> {
  const query = revision === undefined ? {} : { at: String(revision) };
  return (await ask(valuePath(path, query))).arrayBuffer();
}

export function saveFile(contents: Blob, name: string): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(contents);
  link.download = name;
  link.click();
  URL.revokeObjectURL(link.href);
}

export interface Written {
  readonly version: number;
  readonly revision: number;
}

/**
 * Writes a value only if the node is still at `revision`. If `revision` is undefined, the node must
 * not exist.
 */
export async function write(
  path: string,
  body: BodyInit,
  { revision, reason }: { readonly revision: number | undefined; readonly reason: string },
): Promise<Written> {
  const isNew = revision === undefined;
  const answer = await ask(valuePath(path, { reason, parents: isNew ? 'true' : '' }), {
    method: 'PUT',
    headers: {
      'content-type': 'application/octet-stream',
      ...(isNew ? { 'if-none-match': '*' } : { 'if-match': `"${revision}"` }),
    },
    body,
  });
  return answer.json();
}

/** Returns the value as a CLI argument, or the placeholder @FILE if it does not fit on a line. */
const inCommand = (text: string): string =>
  text.length > 120 || text.includes('\n') ? '@FILE' : text;

export interface Saving {
  readonly path: string;
  readonly text: string;
  /** The version that the text is compared with and replaces, or undefined for a new node. */
  readonly over:
    | { readonly text: string; readonly revision: number; readonly version: number }
    | undefined;
  readonly saved: () => void;
}

export function askSave({ path, text, over, saved }: Saving): void {
  const next = over === undefined ? 0 : over.version + 1;
  put({
    title:
      over === undefined ? `Create ${path} in ${where()}?` : `Save version ${next} of ${path}?`,
    body: <Difference before={over?.text ?? ''} after={text} />,
    isWide: true,
    command: ({ reason }) =>
      over === undefined
        ? command(['tree', 'create', path, inCommand(text), '--parents'], { reason })
        : command(['tree', 'set', path, inCommand(text)], {
            'if-version': String(over.version),
            reason,
          }),
    button: over === undefined ? 'Create' : `Save version ${next}`,
    act: async ({ reason }) => {
      const { version } = await write(path, text, { revision: over?.revision, reason });
      saved();
      return {
        text: over === undefined ? `${path} was created.` : `Version ${version} of ${path} was saved.`,
      };
    },
  });
}

/** Previews the replacement of a value: a diff for text, or only the sizes for binary data. */
export function Replacing({ before, after }: Record<'before' | 'after', ArrayBuffer>) {
  const [old, fresh] = [textOf(before), textOf(after)];
  if (old !== undefined && fresh !== undefined) return <Difference before={old} after={fresh} />;
  return (
    <p>
      {describeSize(after.byteLength)} will replace {describeSize(before.byteLength)}.
    </p>
  );
}

export async function askRestore(path: string, now: Value, past: ValueVersion): Promise<void> {
  const [old, present] = await Promise.all([bytesOf(path, past.revision), bytesOf(path)]);
  put({
    title: `Restore version ${past.version} of ${path} as version ${now.version + 1}?`,
    body: <Replacing before={present} after={old} />,
    isWide: true,
    command: ({ reason }) => command(['tree', 'restore', path, String(past.revision)], { reason }),
    button: `Restore version ${past.version}`,
    act: async ({ reason }) => {
      const { version } = await write(path, old, { revision: now.revision, reason });
      return {
        text: `Version ${past.version} of ${path} was restored as version ${version}.`,
      };
    },
  });
}

export function askReplace(path: string, now: Value, file: File): void {
  put({
    title: `Replace the value of ${path} with ${file.name}?`,
    body: (
      <p>
        {describeSize(file.size)} will replace {describeSize(now.bytes)}, byte for byte.
      </p>
    ),
    command: ({ reason }) =>
      command(['tree', 'set', path, `@${file.name}`], {
        'if-version': String(now.version),
        reason,
      }),
    button: `Save version ${now.version + 1}`,
    act: async ({ reason }) => {
      const { version } = await write(path, file, { revision: now.revision, reason });
      return { text: `Version ${version} of ${path} was saved.` };
    },
  });
}

export function askDelete({ path, value, children, hasMore }: ValuesView): void {
  const name = namesOf(path).at(-1)!;
  const isTree = children.length > 0;
  const count = `${children.length}${hasMore ? ' or more' : ''}`;
  put({
    title: `Delete ${path}${isTree ? ' and its subtree' : ''} in ${where()}?`,
    body: (
      <>
        {isTree && (
          <p>
            {count} {children.length === 1 ? 'child' : 'children'} will be deleted too, along with
            any descendants:{' '}
            {children
              .slice(0, 10)
              .map((child) => namesOf(child.path).at(-1))
              .join(', ')}
            {children.length > 10 && ' …'}
          </p>
        )}
        <p>It can be restored for as long as its value history is retained.</p>
      </>
    ),
    ...(isTree ? { typed: name } : {}),
    isDangerous: true,
    command: ({ reason }) => command(['tree', 'rm', ...(isTree ? ['-r'] : []), path], { reason }),
    button: isTree ? `Delete ${name} and its subtree` : `Delete ${name}`,
    act: (answers) => remove(path, { isTree, revision: value?.revision }, answers),
  });
}

async function remove(
  path: string,
  { isTree, revision }: { readonly isTree: boolean; readonly revision: number | undefined },
  { reason }: Answers,
) {
  const answer = await ask(valuePath(path, { reason, recursive: isTree ? 'true' : '' }), {
    method: 'DELETE',
    headers: isTree || revision === undefined ? {} : { 'if-match': `"${revision}"` },
  });
  const { nodes } = await answer.json();
  go(hrefOf('values', namesOf(path).slice(0, -1)));
  return {
    text: `${counted(Number(nodes), 'node')} deleted: ${path}.`,
    way: { text: 'View history', go: () => go(hrefOf('values', namesOf(path))) },
  };
}
