/** Sign-in and sign-out of the web UI: a token is exchanged for a session at this member. */
import type { Hono } from 'hono';
import { quotaKey } from '../../../common/admission/fair-share.js';
import { invalidArgument, RollcallError } from '../../../common/model/errors.js';
import { type HttpAuthenticator, type HttpEnv, isSameOrigin } from '../auth.js';
import { UI_SESSION_MS_MAX } from '../limits.js';
import { problemResponse } from '../problem-details.js';
import { type Request, readJsonBody } from '../routes/request-params.js';

/**
 * Adds the sign-in and sign-out routes. They precede authentication, because their clients have no
 * valid credential yet.
 */
export function serveLogin(app: Hono<HttpEnv>, authenticator: HttpAuthenticator): void {
  app.post('/ui/session', async (c) => {
    const request = c.env.incoming!;
    const error = validateLoginRequest(c);
    if (error !== undefined) return problemResponse(c, error);
    const { token } = await readJsonBody(c);
    if (typeof token !== 'string')
      return problemResponse(c, invalidArgument('the body must be {"token": "rct_…"}'));
    if (!TOKEN_PATTERN.test(token)) return problemResponse(c, invalidArgument(NOT_A_TOKEN));
    const authorization = `Bearer ${token}`;
    const client = await authenticator.authenticate(request, [], authorization);
    if (client instanceof RollcallError) return problemResponse(c, client);
    authenticator.findSession(request)?.close();
    const { cookie, key } = authenticator.sessions.open(authorization, quotaKey(client.identities));
    const attributes = `${cookieAttributes(c)}; Max-Age=${UI_SESSION_MS_MAX / 1_000}`;
    return c.json({ key }, 200, {
      'set-cookie': `${authenticator.cookieName(request, 'member')}=${cookie}${attributes}`,
      'cache-control': 'no-store',
    });
  });
  app.delete('/ui/session', (c) => {
    const request = c.env.incoming!;
    const error = validateLoginRequest(c);
    if (error !== undefined) return problemResponse(c, error);
    authenticator.findSession(request)?.close();
    const cookie = `${authenticator.cookieName(request, 'member')}=${cookieAttributes(c)}; Max-Age=0`;
    return c.body(null, 204, { 'set-cookie': cookie });
  });
}

/** Matches the characters of tokens and JWTs. The length limit bounds the size of a session. */
const TOKEN_PATTERN = /^[\w.~+/=-]{1,4000}$/;

const NOT_A_TOKEN = 'this is not a token: paste only the token, which is one word such as rct_…';

export function validateLoginRequest(c: Request): RollcallError | undefined {
  if (!isSameOrigin(c.env.incoming!))
    return new RollcallError(
      'DENIED',
      'sign-in and sign-out requests must come from the web UI itself',
    );
  const isJson = c.req.header('content-type')?.startsWith('application/json') === true;
  if (isJson || c.req.method === 'DELETE') return undefined;
  return invalidArgument('the content type must be application/json');
}

/**
 * Returns the session cookie's attributes. `Secure` is set only for HTTPS, because a browser would
 * not store such a cookie over plain HTTP.
 */
export function cookieAttributes(c: Request): string {
  const isSecure = c.req.header('origin')?.startsWith('https:') === true;
  return `; Path=${getPathPrefix(c)}; HttpOnly; SameSite=Strict${isSecure ? '; Secure' : ''}`;
}

/**
 * Returns the path prefix before `ui/` as the browser sees it. It comes from the Referer, because a
 * proxy may have stripped it.
 */
function getPathPrefix(c: Request): string {
  const [, path = '/'] =
    /^https?:\/\/[^/]+(\/(?:[\w.~%-]+\/)*)ui\//.exec(c.req.header('referer') ?? '') ?? [];
  return path;
}
