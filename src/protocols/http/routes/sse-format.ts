/**
 * Formats server-sent events. An event's ID holds the cluster epoch and a revision, so that a
 * reconnecting client can resume from the last one it received.
 */

import type { ResumePoint } from '../../../common/catalog/instance-cursor.js';
import { parseEpochToken } from '../../../common/model/cluster-epoch.js';
import { invalidArgument } from '../../../common/model/errors.js';
import { parseRevisionText } from '../../../common/model/id-types.js';
import type { Request } from './request-params.js';

/** Formats one server-sent event. `data` must be JSON without line breaks. */
export function formatSseEvent(event: string, data: string, id?: ResumePoint): string {
  const idLine = id === undefined ? '' : `id: ${id.clusterEpoch}:${id.revision}\n`;
  return `${idLine}event: ${event}\ndata: ${data}\n\n`;
}

const EVENT_ID_PATTERN = /^(.+):(\d+)$/;

/** Parses the Last-Event-ID header of a reconnecting client. Returns undefined if it is absent. */
export function parseLastEventId(c: Request): ResumePoint | undefined {
  const id = c.req.header('last-event-id') ?? '';
  if (id === '') return undefined;
  const [, clusterEpoch = '', digits] = EVENT_ID_PATTERN.exec(id) ?? [];
  const revision = parseRevisionText(digits);
  if (revision === undefined || parseEpochToken(clusterEpoch) === undefined)
    throw invalidArgument('last-event-id must be the id of an event of this stream');
  return { clusterEpoch, revision };
}

/**
 * Returns whether the client wants an event stream: by ?watch=true, for clients that cannot set
 * headers, or by the Accept header, as browsers do.
 */
export function wantsEventStream(
  c: Request,
  { watch }: Readonly<Record<string, unknown>>,
): boolean {
  return watch === true || c.req.header('accept')?.includes('text/event-stream') === true;
}
