/** The routes that serve the web UI's views, each as JSON or as an event stream. */

import type { Context, Hono } from 'hono';
import { holderOf } from '../../../admission/fair-share.js';
import { madeOnce } from '../../../lib/collections/group-by.js';
import { isRollcallError, RollcallError } from '../../../model/errors.js';
import type { Exchange, Visitor } from '../auth.js';
import { EventStream, encodeText, type StreamParts } from '../event-stream.js';
import { sendJson } from '../response.js';
import { partyOf } from '../routes/request.js';
import type { Parts } from '../routes/route.js';
import type { PageParts } from './data-source.js';
import { isViewName, type Made, Makings, type Wanted } from './view-cache.js';

/** Adds the view routes. Returns a function that closes their streams. */
export function serveViews(app: Hono<Exchange>, parts: Parts): () => void {
  const makings = new Makings(parts);
  const streams = new Streams(makings, parts.streams);
  app.get('/ui/views/:name', async (c) => {
    const name = c.req.param('name');
    if (!isViewName(name)) throw new RollcallError('NO_NODE', `unknown view "${name}"`);
    const wanted = wantedBy(c, parts, { name, query: c.req.query() });
    if (c.req.header('accept')?.includes('text/event-stream')) return streams.open(c, wanted);
    const { text, tag } = await makings.look(wanted);
    const headers = { etag: `"${tag}"`, 'cache-control': 'no-cache' };
    if (c.req.header('if-none-match') === headers.etag) return c.body(null, 304, headers);
    return sendJson(c, text, headers);
  });
  return () => {
    streams.close();
    makings.close();
  };
}

function wantedBy(
  c: Context<Exchange>,
  parts: PageParts,
  view: Pick<Wanted, 'name' | 'query'>,
): Wanted {
  const visitor = c.get('visitor');
  const party = { ...partyOf(c), identities: identitiesOf(visitor, parts) };
  const looker = { party, isHere: visitor.isHere };
  return { ...view, looker, holder: holderOf(visitor.identities) };
}

/**
 * Returns the identities that determine what a client sees. Its address is dropped if no rule
 * refers to it, so that clients with the same credentials share cached views.
 */
function identitiesOf({ identities }: Visitor, { context }: PageParts): readonly string[] {
  const { service } = context;
  const [address = '', ...proven] = identities;
  const isOpen = service.status().accessMode === 'open';
  return isOpen || service.access.isStranger([address]) ? proven : identities;
}

/**
 * The heartbeat interval of view streams. It is short because the UI judges freshness by the last
 * byte received, and users act on what they see.
 */
const ALIVE_MS = 1_000;

/** The event that tells the web UI to switch to another member immediately. */
const GOING = 'event: going\ndata: {}\n\n';

/** Encodes a view as a server-sent event, once for all clients that receive it. */
const eventOf = madeOnce(({ tag, text }: Made) =>
  encodeText(`event: view\nid: ${tag}\ndata: ${text}\n\n`),
);

/**
 * Streams views as server-sent events. Nothing is queued: a slow client skips to the newest view.
 */
class Streams {
  readonly #makings: Makings;
  readonly #parts: StreamParts;
  readonly #open = new Set<EventStream>();

  constructor(makings: Makings, parts: StreamParts) {
    this.#makings = makings;
    this.#parts = parts;
  }

  /** Opens a stream of the view. Rejects if the view cannot be built. */
  open(c: Context<Exchange>, wanted: Wanted): Promise<Response> {
    const stream = new EventStream(c, this.#parts, ALIVE_MS);
    let latest: Made | undefined;
    let told: Made | undefined;
    const tell = (): void => {
      if (latest === undefined || latest === told || stream.isFull) return;
      told = latest;
      stream.write(eventOf(latest));
    };
    const leave = this.#makings.follow(wanted, {
      show: (made) => {
        latest = made;
        tell();
      },
      fail: (error) => {
        // A member that is shutting down rejects reads just before it notifies its UI clients.
        const isLeaving = told !== undefined && isRollcallError(error, 'UNAVAILABLE');
        if (isLeaving) stream.end(GOING);
        else stream.fail(asProblem(error));
      },
    });
    stream.onRoom = tell;
    this.#open.add(stream);
    stream.signal.addEventListener('abort', () => {
      leave();
      this.#open.delete(stream);
    });
    return stream.answer;
  }

  /** Closes all streams on shutdown, telling each web UI to switch to another member. */
  close(): void {
    for (const stream of this.#open) stream.end(GOING);
  }
}

function asProblem(error: unknown): RollcallError {
  if (isRollcallError(error)) return error;
  return new RollcallError('INTERNAL', 'internal error on this member: see its log');
}
