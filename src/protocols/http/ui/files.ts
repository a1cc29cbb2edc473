/** The page itself: files that the build has made. Everybody gets them, since whoever has shown nothing yet must see where to sign in. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Context, Hono } from 'hono';
import { RollcallError } from '../../../model/errors.js';
import type { Exchange } from '../auth.js';
import { problem } from '../problem.js';

/** In the package's own folder, whether this runs as it was compiled, bundled or written. */
const HERE = fileURLToPath(import.meta.url);
export const PACKAGE = HERE.slice(
  0,
  HERE.search(/[\\/](?:dist|src)[\\/](?!.*[\\/](?:dist|src)[\\/])/),
);
const BUILT = join(PACKAGE, 'dist', 'ui');

const TYPES: Readonly<Record<string, string>> = {
  js: 'text/javascript; charset=utf-8',
  css: 'text/css; charset=utf-8',
  svg: 'image/svg+xml',
};
/** Names of what the build makes: nothing else can be asked for. */
const ASSET = /^[\w-]+\.(js|css|svg)$/;

const GUARD = {
  'content-security-policy': "default-src 'self'; frame-ancestors 'none'; base-uri 'none'",
  'x-content-type-options': 'nosniff',
  // The page's own address says at sign-in where its cookie belongs.
  'referrer-policy': 'same-origin',
};

export function servePage(app: Hono<Exchange>, folder = BUILT): void {
  // Relative, as all of the page is: a proxy may have put anything before it.
  app.get('/ui', (c) => c.body(null, 302, { location: 'ui/' }));
  app.get('/ui/', (c) =>
    send(c, join(folder, 'index.html'), {
      'content-type': 'text/html; charset=utf-8',
      'cache-control': 'no-store',
    }),
  );
  app.get('/ui/assets/:name', (c) => {
    const name = c.req.param('name');
    const [, type] = ASSET.exec(name) ?? [];
    if (type === undefined) return nothingHere(c);
    return send(c, join(folder, 'assets', name), {
      'content-type': TYPES[type]!,
      // Their names change with them.
      'cache-control': 'public, max-age=31536000, immutable',
    });
  });
}

async function send(c: Context, file: string, headers: Record<string, string>): Promise<Response> {
  try {
    return c.body(await readFile(file), 200, { ...headers, ...GUARD });
  } catch {
    return nothingHere(c);
  }
}

function nothingHere(c: Context): Response {
  return problem(c, new RollcallError('NO_NODE', `there is no ${c.req.path}`));
}
