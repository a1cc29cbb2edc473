/** Sign-in and sign-out of the web UI: a token is exchanged for a session at this member. */
import type { Hono } from 'hono';
import { holderOf } from '../../../admission/fair-share.js';
import { invalid, RollcallError } from '../../../model/errors.js';
import { UI_SESSION_MS_MAX } from '../../../model/limits.js';
import { type Exchange, isOfPage, type Visitors } from '../auth.js';
import { problem } from '../problem.js';
import { jsonOf, type Request } from '../routes/request.js';

/**
 * Adds the sign-in and sign-out routes. They precede authentication, because their clients have no
 * valid credential yet.
 */
export function serveSession(app: Hono<Exchange>, visitors: Visitors): void {
  app.post('/ui/session', async (c) => {
    const request = c.env.incoming!;
    const why = placeProblem(c);
    if (why !== undefined) return problem(c, why);
    const { token } = await jsonOf(c);
    if (typeof token !== 'string' || !TOKEN.test(token))
      return problem(c, invalid('the body must be {"token": "rct_…"}'));
    const authorization = `Bearer ${token}`;
    const found = await visitors.authenticate(request, [], authorization);
    if (found instanceof RollcallError) return problem(c, found);
    visitors.findSession(request)?.close();
    const { cookie, key } = visitors.sessions.open(authorization, holderOf(found.identities));
    const attributes = `${termsOf(c)}; Max-Age=${UI_SESSION_MS_MAX / 1_000}`;
    return c.json({ key }, 200, {
      'set-cookie': `${visitors.cookieName(request)}=${cookie}${attributes}`,
      'cache-control': 'no-store',
    });
  });
  app.delete('/ui/session', (c) => {
    const request = c.env.incoming!;
    const why = placeProblem(c);
    if (why !== undefined) return problem(c, why);
    visitors.findSession(request)?.close();
    const cookie = `${visitors.cookieName(request)}=${termsOf(c)}; Max-Age=0`;
    return c.body(null, 204, { 'set-cookie': cookie });
  });
}

/** Matches the characters of tokens and JWTs. The length limit bounds the size of a session. */
const TOKEN = /^[\w.~+/=-]{1,4000}$/;

function placeProblem(c: Request): RollcallError | undefined {
  if (!isOfPage(c.env.incoming!))
    return new RollcallError('DENIED', 'sign-in and sign-out requests must come from the web UI itself');
  const isJson = c.req.header('content-type')?.startsWith('application/json') === true;
  if (isJson || c.req.method === 'DELETE') return undefined;
  return invalid('the content type must be application/json');
}

/**
 * Returns the session cookie's attributes. `Secure` is set only for HTTPS, because a browser would
 * not store such a cookie over plain HTTP.
 */
function termsOf(c: Request): string {
  const isSecure = c.req.header('origin')?.startsWith('https:') === true;
  return `; Path=${prefixOf(c)}; HttpOnly; SameSite=Strict${isSecure ? '; Secure' : ''}`;
}

/**
 * Returns the path prefix before `ui/` as the browser sees it. It comes from the Referer, because a
 * proxy may have stripped it.
 */
function prefixOf(c: Request): string {
  const [, path = '/'] =
    /^https?:\/\/[^/]+(\/(?:[\w.~%-]+\/)*)ui\//.exec(c.req.header('referer') ?? '') ?? [];
  return path;
}
