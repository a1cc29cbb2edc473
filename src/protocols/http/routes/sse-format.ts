/** One server-sent event as text, with an id that says which history it is of, and how far: whoever comes again names the last. */

import { parseHistory } from '../../../model/cluster-epoch.js';
import { invalid } from '../../../model/errors.js';
import type { Request } from './request.js';

export interface EventId {
  readonly history: string;
  readonly revision: number;
}

/** `data`: JSON, which has no line breaks. */
export function eventText(event: string, data: string, id?: EventId): string {
  const named = id === undefined ? '' : `id: ${id.history}:${id.revision}\n`;
  return `${named}event: ${event}\ndata: ${data}\n\n`;
}

const ID = /^(.+):(\d{1,15})$/;

/** What he has seen who comes again. */
export function seenBy(c: Request): EventId | undefined {
  const id = c.req.header('last-event-id') ?? '';
  if (id === '') return undefined;
  const [, history = '', revision] = ID.exec(id) ?? [];
  if (parseHistory(history) === undefined)
    throw invalid('last-event-id must be the id of an event of this stream');
  return { history, revision: Number(revision) };
}

/** By the address, for whoever cannot set headers, or as browsers ask. */
export function wantsEvents(c: Request, { watch }: Readonly<Record<string, unknown>>): boolean {
  return watch === true || c.req.header('accept')?.includes('text/event-stream') === true;
}
