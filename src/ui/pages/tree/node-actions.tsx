/**
 * The web UI's actions on a node. Each previews its effect, and writes only if the node is still at
 * the version that the user saw.
 */
import { asSentence } from '../../../common/format/sentence-case.js';
import { describeSize } from '../../../common/format/units.js';
import { shellQuote } from '../../../common/lib/shell-quote.js';
import type { TreeView, ValueVersion } from '../../../common/model/ui-views.js';
import { formatCommand } from '../../components/cli-command.js';
import {
  type ConfirmDialogSpec,
  replaceConfirmDialog,
  showConfirmDialog,
} from '../../components/confirm-dialog.js';
import { UI_ACTOR } from '../../data/actor-name.js';
import { type ApiError, request } from '../../data/api-client.js';
import { fetchCurrentView } from '../../data/current-view.js';
import { DiffView } from './diff-view.js';
import { type Draft, setDraft } from './drafts.js';
import { LossWarning } from './loss-warning.js';
import { describeLoadError, fetchContents, nodeApiPath } from './stored-value.js';
import { type Contents, fromTextarea, isSameContents, toContents } from './value-text.js';

export type Value = NonNullable<TreeView['value']>;

interface WriteResult {
  readonly version: number;
  readonly revision: number;
}

interface WriteOptions {
  /** The revision at which the node must still be. If undefined, the node must not exist. */
  readonly revision: number | undefined;
  readonly reason: string;
}

async function putNode(
  path: string,
  { revision, reason }: WriteOptions,
  { query, body }: { readonly query: Record<string, string>; readonly body: BodyInit },
): Promise<WriteResult> {
  const response = await request(nodeApiPath(path, { actor: UI_ACTOR, reason, ...query }), {
    method: 'PUT',
    headers: {
      'content-type': 'application/octet-stream',
      ...(revision === undefined ? { 'if-none-match': '*' } : { 'if-match': `"${revision}"` }),
    },
    body,
  });
  return response.json();
}

/** Restores the value that `revision` wrote. The member adds its ACL and flags. */
export function restoreValue(path: string, revision: number, options: WriteOptions) {
  return putNode(path, options, { query: { restore: String(revision) }, body: '' });
}

/** Writes a value. If the response is lost, the write counts as applied once the node has it. */
function writeValue(path: string, body: BodyInit, options: WriteOptions): Promise<WriteResult> {
  const query = { parents: options.revision === undefined ? 'true' : '' };
  return putNode(path, options, { query, body }).catch(async (error: ApiError) => {
    const mayBeApplied = error.isOutcomeUnknown || CONFLICT_CODES.has(error.code);
    const value = mayBeApplied && (await findWrittenValue(path, body).catch(() => undefined));
    if (!value || value.revision === options.revision) throw error;
    return value;
  });
}

/** The errors that the retry of a write gets if its first attempt was applied. */
const CONFLICT_CODES = new Set(['BAD_VERSION', 'NODE_EXISTS']);

/** Returns the node's current value if it equals `body`. */
async function findWrittenValue(path: string, body: BodyInit): Promise<Value | undefined> {
  const { value } = await fetchCurrentView<TreeView>('tree', { path });
  const written = toContents(await new Response(body).arrayBuffer());
  return value && isSameContents(await fetchContents(path, value), written) ? value : undefined;
}

/**
 * Builds the command that writes a text. A text that the CLI would take for an option, a file or
 * standard input is piped in, and one that does not fit on a line becomes the placeholder @FILE.
 */
function formatSetCommand({
  path,
  base,
  text,
  reason,
}: Pick<Draft, 'base' | 'text'> & Record<'path' | 'reason', string>): string {
  const toCommand = (data: string) =>
    base === undefined
      ? formatCommand(['tree', 'set', path, data, '--create'], { reason })
      : formatCommand(['tree', 'set', path, data], { 'if-version': String(base.version), reason });
  if (text.length > 120 || /\p{Cc}/u.test(text)) return toCommand('@FILE');
  return /^[-@]/.test(text) ? `printf %s ${shellQuote(text)} | ${toCommand('-')}` : toCommand(text);
}

export function confirmSave({ path, value, frame }: TreeView, draft: Draft): void {
  const { base } = draft;
  const text = fromTextarea(draft.text, draft.lineEndings);
  const nextVersion = base === undefined ? 0 : base.version + 1;
  showConfirmDialog({
    title: base === undefined ? `Create ${path}` : `Save version ${nextVersion} of ${path}`,
    body: (
      <>
        <LossWarning reason={value?.lossReason} />
        <DiffView before={base?.contents ?? ''} after={text} />
      </>
    ),
    isWide: true,
    command: ({ reason }) => formatSetCommand({ path, base, text, reason }),
    button: base === undefined ? 'Create' : `Save version ${nextVersion}`,
    execute: async ({ reason }) => {
      setDraft(path, { ...draft, status: 'saving' }, frame.actor);
      const { version } = await writeValue(path, text, { revision: base?.revision, reason }).catch(
        (error) => {
          setDraft(path, draft, frame.actor);
          throw error;
        },
      );
      setDraft(path, { ...draft, status: 'saved' }, frame.actor);
      return {
        text:
          base === undefined ? `${path} was created.` : `Version ${version} of ${path} was saved.`,
      };
    },
  });
}

/** Restores an earlier value, and creates the node again if it has been deleted. */
export function confirmRestore(
  { path, value }: Pick<TreeView, 'path' | 'value'>,
  entry: Pick<ValueVersion, 'revision'> & Partial<Pick<ValueVersion, 'version'>>,
): void {
  const source = entry.version === undefined ? 'the last value' : `version ${entry.version}`;
  const target = value === undefined ? 'a new node' : `version ${value.version + 1}`;
  const loading: ConfirmDialogSpec = {
    title: `Restore ${source} of ${path} as ${target}`,
    body: <p class="faint">Loading …</p>,
    isWide: true,
    command: ({ reason }) =>
      formatCommand(['tree', 'restore', path, String(entry.revision)], { reason }),
    button: `Restore ${source}`,
  };
  const toDialog = ([before, after]: [Contents, Contents]): ConfirmDialogSpec => ({
    ...loading,
    body: (
      <>
        <LossWarning reason={value?.lossReason} />
        <DiffView before={before} after={after} />
      </>
    ),
    execute: async ({ reason }) => {
      const { version } = await restoreValue(path, entry.revision, {
        revision: value?.revision,
        reason,
      });
      return { text: asSentence(`${source} of ${path} was restored as version ${version}`) };
    },
  });
  showConfirmDialog(loading);
  void Promise.all([
    value === undefined ? '' : fetchContents(path, value),
    fetchContents(path, entry),
  ])
    .then(toDialog, (error) => ({
      ...loading,
      body: <p role="alert">{describeLoadError(error)}</p>,
    }))
    .then((dialog) => replaceConfirmDialog(loading, dialog));
}

export function confirmReplace(path: string, currentValue: Value, file: File): void {
  showConfirmDialog({
    title: `Replace the value of ${path} with ${file.name}`,
    body: (
      <>
        <LossWarning reason={currentValue.lossReason} />
        <p>
          {describeSize(file.size)} will replace {describeSize(currentValue.bytes)}, byte for byte.
        </p>
      </>
    ),
    command: ({ reason }) =>
      formatCommand(['tree', 'set', path, `@${file.name}`], {
        'if-version': String(currentValue.version),
        reason,
      }),
    button: `Save version ${currentValue.version + 1}`,
    execute: async ({ reason }) => {
      const { version } = await writeValue(path, file, { revision: currentValue.revision, reason });
      return { text: `Version ${version} of ${path} was saved.` };
    },
  });
}
