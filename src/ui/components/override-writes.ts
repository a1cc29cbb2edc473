/**
 * Sets and lifts the overrides of instances, one request for each. A write never replaces or lifts
 * an override that the user has not seen.
 */

import type { Override } from '../../common/model/node.js';
import { type ApiError, apiPath, sendJson } from '../data/api-client.js';
import { formatCount, formatInteger } from '../format/number-format.js';
import { withQuery } from '../router.js';
import { showToast, type Toast } from './toasts.js';

/** The revisions of overrides, by instance ID. */
export type Revisions = ReadonlyMap<string, number>;

export const RESTART_HINT =
  'An instance of the SDK or of “rollcall register” does not return until its process restarts.';

export const instanceApiPath = (service: string, id: string, ...subPath: string[]) =>
  apiPath(['services', service, 'instances', id, ...subPath]);

export const formatSubject = (service: string, ids: readonly string[]) =>
  ids.length === 1
    ? `${service}/${ids[0]}`
    : `${formatCount(ids.length, 'instance')} of ${service}`;

export const toastKey = (service: string, ids: readonly string[]) => `${service}/${ids.join(' ')}`;

/** Sets an override, and returns its revision. */
export async function setOverride(service: string, id: string, body: object): Promise<number> {
  const response = await sendJson('PUT', instanceApiPath(service, id, 'override'), body);
  return (await response.json()).revision;
}

/** A browser opens six connections to a member, and the view's stream needs one. */
const CONCURRENT_WRITES_MAX = 4;

/**
 * Calls `write` for each ID, several at a time, and `onProgress` with the number that have ended. A
 * conflict skips its ID, and any other error stops the rest. Returns that error, or else a conflict.
 */
export async function writeEach(
  ids: readonly string[],
  write: (id: string) => Promise<unknown>,
  onProgress: (count: number) => void,
): Promise<ApiError | undefined> {
  const pendingIds = ids.values();
  let failure: ApiError | undefined;
  let conflict: ApiError | undefined;
  let count = 0;
  const work = async () => {
    for (const id of pendingIds) {
      await write(id).catch((error: ApiError) => {
        if (error.code === 'BAD_VERSION') conflict ??= error;
        else failure ??= error;
      });
      if (failure !== undefined) return;
      onProgress(++count);
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_WRITES_MAX }, work));
  return failure ?? conflict;
}

/** Describes why an action on many instances reached only some. */
export function describeShortfall(progress: string, error: ApiError): string {
  const doubt = error.isOutcomeUnknown
    ? ' The last requests may or may not have been applied.'
    : '';
  return `${progress}: ${error.message}${doubt}`;
}

interface LiftOptions {
  readonly action: Override['action'];
  /** The actor and the reason, for the audit log. */
  readonly author?: Readonly<Record<string, string | undefined>>;
  readonly onProgress: (count: number) => void;
}

/** Lifts the overrides that still have these revisions, and returns a toast with the result. */
export async function liftEach(
  service: string,
  revisions: Revisions,
  { action, author, onProgress }: LiftOptions,
): Promise<Toast> {
  const ids = [...revisions.keys()];
  let liftedCount = 0;
  const lift = async (id: string) => {
    const query = { ...author, overrideRevision: String(revisions.get(id)) };
    await sendJson('DELETE', withQuery(instanceApiPath(service, id, 'override'), query));
    liftedCount++;
  };
  const error = await writeEach(ids, lift, onProgress);
  const dedupeKey = toastKey(service, ids);
  if (error === undefined) {
    // A drained instance may still be drained with its host, so the text promises no traffic.
    const note = action === 'block' ? ` ${RESTART_HINT}` : '';
    return { text: `The ${action} of ${formatSubject(service, ids)} is lifted.${note}`, dedupeKey };
  }
  const progress =
    ids.length === 1
      ? `Lifting the ${action} failed`
      : `Only ${liftedCount} of ${ids.length} ${action}s were lifted`;
  return { text: describeShortfall(progress, error), isError: true, dedupeKey };
}

/** A toast reports progress after this many writes, because screen readers announce each one. */
const PROGRESS_STEP = 50;

/** Like `liftEach`, without a dialog, because it only undoes an action that the user can see. */
export async function liftOverrides(
  service: string,
  revisions: Revisions,
  action: Override['action'],
): Promise<void> {
  const dedupeKey = toastKey(service, [...revisions.keys()]);
  const onProgress = (count: number) => {
    if (count % PROGRESS_STEP !== 0) return;
    const text = `Lifted ${formatInteger(count)} of ${formatCount(revisions.size, action)} …`;
    showToast({ text, dedupeKey });
  };
  showToast(await liftEach(service, revisions, { action, onProgress }));
}
