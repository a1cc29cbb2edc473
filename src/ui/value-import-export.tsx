/**
 * Exports nodes to a file and imports them from one. An import is compared with the current tree
 * before the user is asked to confirm.
 */
import { describeSize } from '../format/units.js';
import { PAGE_FILE_BYTES_MAX } from '../model/limits.js';
import { isWithin, parentPath, ROOT } from '../model/path.js';
import { ask, Refusal } from './api-client.js';
import { command } from './commands.js';
import { type Answers, put } from './confirm-dialog.js';
import { frame } from './feed.js';
import { counted, whole } from './numbers.js';
import { type Note, tell } from './toasts.js';
import { namesOf, Replacing, saveFile, valuePath, write } from './value-actions.js';
import {
  type Brought,
  bytesIn,
  isEphemeral,
  isHidden,
  isSame,
  type Listed,
  lineOf,
  linesIn,
  topsOf,
} from './value-lines.js';
import { textOf } from './value-text.js';

/**
 * The catalog is not exported, because instances register themselves with whichever cluster they
 * use.
 */
const ROLL = '/services';

/**
 * Lists a node's children or subtree. `fallbackCommand` is the CLI command to suggest if the data
 * is too large for the web UI.
 */
async function list(
  path: string,
  isRecursive: boolean,
  instead: string,
): Promise<readonly Listed[]> {
  const found: Listed[] = [];
  let [after, held] = ['', 0];
  const below = isRecursive ? { recursive: 'true', withData: 'true' } : {};
  do {
    const answer = await ask(valuePath(path, { list: 'true', ...below, after }));
    const { nodes, nextAfter } = await answer.json();
    found.push(...nodes);
    held += nodes.reduce((sum: number, { data }: Listed) => sum + data.length, 0);
    if (held > PAGE_FILE_BYTES_MAX) throw tooMuch(instead);
    after = nextAfter;
  } while (after !== '');
  return found;
}

function tooMuch(instead: string): Error {
  return new Error(
    `The data is larger than ${describeSize(PAGE_FILE_BYTES_MAX)}. Use the CLI instead: ${instead}`,
  );
}

export async function exportValues(path: string): Promise<void> {
  const asCommand = command(['tree', 'export', path]);
  const tops =
    path === ROOT
      ? (await list(ROOT, false, asCommand)).map((node) => node.path).filter((top) => top !== ROLL)
      : [path];
  const lines: string[] = [];
  let hidden = 0;
  for (const top of tops) {
    const nodes = await list(top, true, asCommand);
    hidden += nodes.filter((node, i) => isHidden(node, nodes[i + 1])).length;
    lines.push(...nodes.filter((node) => !isEphemeral(node)).map(lineOf));
  }
  const name = `${namesOf(path).at(-1) ?? frame.value?.cluster ?? 'values'}.jsonl`;
  saveFile(new Blob(lines), name);
  const rest = hidden === 0 ? '' : ` You cannot fully read ${whole(hidden)} of the nodes, so the export is incomplete.`;
  tell({
    text: `Exported ${counted(lines.length, 'node')} to ${name}.${rest}`,
    isTrouble: hidden > 0,
  });
}

/**
 * A node from the file, with the current value at its path, or undefined if the node does not
 * exist.
 */
interface Coming extends Brought {
  readonly now: { readonly data: ArrayBuffer; readonly revision: number } | undefined;
}

/**
 * Looks up the current value of each imported node. Parents come first, including missing ancestors
 * that the file does not contain.
 */
async function compare(brought: readonly Brought[], asCommand: string): Promise<readonly Coming[]> {
  const now = new Map<string, NonNullable<Coming['now']>>();
  const above = new Set<string>();
  for (const top of topsOf(brought.map(({ path }) => path))) {
    const nodes = await list(top, true, asCommand).catch(unlessMissing);
    for (const { path, data, stat } of nodes ?? [])
      now.set(path, { data: bytesIn(data), revision: stat.modifyRevision });
    if (nodes === undefined) for (const path of await missingAbove(top)) above.add(path);
  }
  const made = [...above].map((path) => ({ path, data: new ArrayBuffer(0), isSpecial: false }));
  return [...made, ...brought].map((one) => ({ ...one, now: now.get(one.path) }));
}

function unlessMissing(error: unknown): undefined {
  if (!(error instanceof Refusal) || error.code !== 'NO_NODE') throw error;
}

/** Returns the path's missing ancestors, from the top down. */
async function missingAbove(path: string): Promise<readonly string[]> {
  const missing: string[] = [];
  for (let above = parentPath(path)!; above !== ROOT; above = parentPath(above)!) {
    if ((await ask(valuePath(above)).catch(unlessMissing)) !== undefined) break;
    missing.unshift(above);
  }
  return missing;
}

export async function askImport(file: File): Promise<void> {
  const asCommand = command(['tree', 'import', file.name]);
  if (file.size > PAGE_FILE_BYTES_MAX) throw tooMuch(asCommand);
  const text = textOf(await file.arrayBuffer());
  if (text === undefined) throw new Error(`${file.name} is not a text file, so it is not a tree export.`);
  const all = await compare(linesIn(text), asCommand);
  const special = all.filter(({ isSpecial, now }) => isSpecial && now === undefined);
  // Skip the subtrees of nodes that cannot be imported.
  const coming = all.filter(({ path }) => !special.some((one) => isWithin(path, one.path)));
  const fresh = coming.filter(({ now }) => now === undefined);
  const differing = coming.filter(({ now, data }) => now !== undefined && !isSame(now.data, data));
  const same = coming.length - fresh.length - differing.length;
  if (fresh.length + differing.length + special.length === 0)
    return tell({ text: `All ${counted(same, 'node')} in ${file.name} already exist with the same values.` });
  const chosen = ({ choice }: Answers) => (choice === 'replace' ? [...fresh, ...differing] : fresh);
  put({
    title: `Import ${file.name} into ${frame.value?.cluster}?`,
    body: <Preview fresh={fresh} differing={differing} same={same} special={special} />,
    isWide: true,
    ...(differing.length > 0 && { choice: { label: 'Nodes that differ', options: CHOICES } }),
    command: ({ choice }) =>
      command(['tree', 'import', file.name, ...(choice === 'replace' ? ['--overwrite'] : [])]),
    button: (answers) => {
      const count = chosen(answers).length;
      return count === 0 ? 'Import nothing' : `Import ${counted(count, 'node')}`;
    },
    act: (answers) => bring(chosen(answers), answers),
  });
}

const CHOICES = [
  ['', 'keep current values'],
  ['replace', 'overwrite'],
] as const;

const SHOWN_MAX = 10;

interface Comparison {
  readonly fresh: readonly Coming[];
  readonly differing: readonly Coming[];
  readonly special: readonly Coming[];
  readonly same: number;
}

function Preview({ fresh, differing, special, same }: Comparison) {
  return (
    <>
      <p>
        <b>
          {whole(fresh.length)} new, {whole(differing.length)} {differs(differing.length)},{' '}
          {whole(same)} {same === 1 ? 'is' : 'are'} the same.
        </b>
      </p>
      {fresh.length > 0 && <p class="names">New: {namesIn(fresh)}</p>}
      {differing.slice(0, SHOWN_MAX).map(({ path, now, data }) => (
        <details key={path} open={differing.length === 1}>
          <summary class="code">{path}</summary>
          <Replacing before={now!.data} after={data} />
        </details>
      ))}
      {differing.length > SHOWN_MAX && (
        <p class="names">Also: {namesIn(differing.slice(SHOWN_MAX))}</p>
      )}
      {special.length > 0 && (
        <p>
          These nodes and their subtrees are skipped, because they have ACLs or expire automatically, which
          only the CLI can import: {namesIn(special)}
        </p>
      )}
    </>
  );
}

const differs = (count: number) => (count === 1 ? 'differs' : 'differ');

function namesIn(coming: readonly Coming[]): string {
  const names = coming.slice(0, SHOWN_MAX).map(({ path }) => path);
  const more = coming.length - names.length;
  return names.join(', ') + (more > 0 ? ` and ${whole(more)} more` : '');
}

/** A write made by an import, with the information needed to undo it. */
interface Change {
  readonly path: string;
  readonly revision: number;
  readonly before: ArrayBuffer | undefined;
}

/**
 * Writes the entries one by one. If another client has changed a node in the meantime, its value is
 * kept and the import stops.
 */
async function bring(coming: readonly Coming[], { reason }: Answers): Promise<Note> {
  const changes: Change[] = [];
  const way = { text: 'Undo', go: () => void takeBack(changes) };
  for (const { path, data, now } of coming) {
    try {
      const { revision } = await write(path, data, { revision: now?.revision, reason });
      changes.push({ path, revision, before: now?.data });
    } catch (error) {
      if (changes.length === 0) throw error;
      const done = `${whole(changes.length)} of ${counted(coming.length, 'node')}`;
      const text = `Only ${done} were imported. ${path}: ${(error as Error).message}`;
      return { text, isTrouble: true, way };
    }
  }
  const text = `${counted(coming.length, 'node')} imported.`;
  return coming.length === 0 ? { text: 'Nothing was imported.' } : { text, way };
}

/** Undoes an import in reverse order, so that children are deleted before their parents. */
async function takeBack(changes: readonly Change[]): Promise<void> {
  const reason = 'import undone';
  try {
    for (const { path, revision, before } of [...changes].reverse()) {
      if (before !== undefined) await write(path, before, { revision, reason });
      else {
        const headers = { 'if-match': `"${revision}"` };
        await ask(valuePath(path, { reason }), { method: 'DELETE', headers });
      }
    }
    tell({ text: `The import of ${counted(changes.length, 'node')} was undone.` });
  } catch (error) {
    tell({ text: `The import was only partly undone: ${(error as Error).message}`, isTrouble: true });
  }
}
