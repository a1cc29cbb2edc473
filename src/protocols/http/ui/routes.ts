/** The routes that serve the web UI's views, each as JSON or as an event stream. */

import type { Context, Hono } from 'hono';
import { quotaKey } from '../../../common/admission/fair-share.js';
import { memoizeWeak } from '../../../common/lib/collections/memoize.js';
import { isRollcallError, RollcallError } from '../../../common/model/errors.js';
import type { HttpClient, HttpEnv } from '../auth.js';
import { sendJson } from '../response-writer.js';
import { getPrincipal } from '../routes/request-params.js';
import type { RouteDeps } from '../routes/route-builders.js';
import { EventStream, encodeText } from '../sse-stream.js';
import type { ViewDeps } from './data-source.js';
import { type BuiltView, isViewName, ViewCache, type ViewRequest } from './view-cache.js';

/** Adds the view routes. Returns a function that closes their streams. */
export function serveViews(app: Hono<HttpEnv>, deps: RouteDeps): () => void {
  const viewCache = new ViewCache(deps);
  const streams = new ViewStreams(viewCache, deps);
  app.get('/ui/views/:name', async (c) => {
    const name = c.req.param('name');
    if (!isViewName(name)) throw new RollcallError('NO_NODE', `unknown view "${name}"`);
    const viewRequest = toViewRequest(c, deps, { name, query: c.req.query() });
    if (c.req.header('accept')?.includes('text/event-stream')) return streams.open(c, viewRequest);
    const { text, tag } = await viewCache.get(viewRequest);
    const headers = { etag: `"${tag}"`, 'cache-control': 'no-cache' };
    if (c.req.header('if-none-match') === headers.etag) return c.body(null, 304, headers);
    return sendJson(c, text, headers);
  });
  return () => {
    streams.close();
    viewCache.close();
  };
}

function toViewRequest(
  c: Context<HttpEnv>,
  deps: ViewDeps,
  view: Pick<ViewRequest, 'name' | 'query'>,
): ViewRequest {
  const client = c.get('client');
  const principal = { ...getPrincipal(c), identities: getCacheIdentities(client, deps) };
  const viewer = { principal, isLocalClient: client.isLocalClient };
  return { ...view, viewer, quotaKey: quotaKey(client.identities) };
}

/**
 * Returns the identities that determine what a client sees. Its address is dropped if no rule
 * refers to it, so that clients with the same credentials share cached views.
 */
function getCacheIdentities({ identities }: HttpClient, { context }: ViewDeps): readonly string[] {
  const { service } = context;
  const [address = '', ...credentialIdentities] = identities;
  const isOpen = service.status().accessMode === 'open';
  return isOpen || service.access.hasNoRole([address]) ? credentialIdentities : identities;
}

/**
 * Heartbeat interval of the event streams that feed web UI views. It is short because the UI uses
 * the time of the last received byte to warn users about stale data.
 */
const HEARTBEAT_MS = 1_000;

/** The event that tells the web UI to switch to another member immediately. */
const SHUTDOWN_EVENT = 'event: shutdown\ndata: {}\n\n';

/** Encodes a view as a server-sent event, once for all clients that receive it. */
const encodeViewEvent = memoizeWeak(({ tag, text }: BuiltView) =>
  encodeText(`event: view\nid: ${tag}\ndata: ${text}\n\n`),
);

/**
 * Streams the data of the web UI's pages as server-sent events. Nothing is queued: a slow client
 * receives only the newest state.
 */
class ViewStreams {
  readonly #viewCache: ViewCache;
  readonly #deps: RouteDeps;
  readonly #streams = new Set<EventStream>();

  constructor(viewCache: ViewCache, deps: RouteDeps) {
    this.#viewCache = viewCache;
    this.#deps = deps;
  }

  /** Opens a stream of the view. Rejects if the view cannot be built. */
  open(c: Context<HttpEnv>, viewRequest: ViewRequest): Promise<Response> {
    const stream = new EventStream(c, this.#deps.streams, HEARTBEAT_MS);
    // The rules decide which cached view the client shares (see `getCacheIdentities`).
    const { access } = this.#deps.context.service;
    const { rulesVersion } = access;
    stream.mustReconnect = () => access.rulesVersion !== rulesVersion;
    let unsentView: BuiltView | undefined;
    let sentTag: string | undefined;
    const sendLatest = (): void => {
      if (unsentView === undefined || stream.isFull) return;
      const view = unsentView;
      [unsentView, sentTag] = [undefined, view.tag];
      stream.write(encodeViewEvent(view));
    };
    const unsubscribe = this.#viewCache.subscribe(viewRequest, {
      onView: (view) => {
        unsentView = view.tag === sentTag ? undefined : view;
        sendLatest();
      },
      fail: (error) => {
        // Treat UNAVAILABLE on an established stream as a shutdown, because a stopping member
        // rejects reads just before it would notify the web UI.
        const isShuttingDown = sentTag !== undefined && isRollcallError(error, 'UNAVAILABLE');
        if (isShuttingDown) stream.end(SHUTDOWN_EVENT);
        else stream.fail(toRollcallError(error));
      },
    });
    stream.onDrained = sendLatest;
    this.#streams.add(stream);
    stream.signal.addEventListener('abort', () => {
      unsubscribe();
      this.#streams.delete(stream);
    });
    return stream.response;
  }

  /** Closes all streams on shutdown, telling each web UI to switch to another member. */
  close(): void {
    for (const stream of this.#streams) stream.end(SHUTDOWN_EVENT);
  }
}

function toRollcallError(error: unknown): RollcallError {
  if (isRollcallError(error)) return error;
  return new RollcallError('INTERNAL', 'internal error on this member: see its log');
}
