/**
 * Serves the static files of the web UI. They need no authentication, because a user without a
 * credential must reach the sign-in form.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Context, Hono } from 'hono';
import { RollcallError } from '../../../common/model/errors.js';
import type { HttpEnv } from '../auth.js';
import { problemResponse } from '../problem-details.js';

/**
 * This module's path, used to find the package root whether it runs compiled, bundled or from
 * source.
 */
const MODULE_PATH = fileURLToPath(import.meta.url);
export const PACKAGE_DIR = MODULE_PATH.slice(
  0,
  MODULE_PATH.search(/[\\/](?:dist|src)[\\/](?!.*[\\/](?:dist|src)[\\/])/),
);
const UI_BUILD_DIR = join(PACKAGE_DIR, 'dist', 'ui');

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  js: 'text/javascript; charset=utf-8',
  css: 'text/css; charset=utf-8',
  svg: 'image/svg+xml',
};
/** Matches the file names that the build produces. No other file can be requested. */
const ASSET = /^[\w-]+\.(js|css|svg)$/;

const SECURITY_HEADERS = {
  'content-security-policy': "default-src 'self'; frame-ancestors 'none'; base-uri 'none'",
  'x-content-type-options': 'nosniff',
  // Sign-in needs the Referer header to determine the cookie's path.
  'referrer-policy': 'same-origin',
};

export function serveUiFiles(app: Hono<HttpEnv>, dir = UI_BUILD_DIR): void {
  // The redirect is relative, like all URLs of the web UI, because a proxy may add a path prefix.
  app.get('/ui', (c) => c.body(null, 302, { location: 'ui/' }));
  app.get('/ui/', (c) =>
    sendFile(c, join(dir, 'index.html'), {
      'content-type': 'text/html; charset=utf-8',
      'cache-control': 'no-store',
    }),
  );
  app.get('/ui/assets/:name', (c) => {
    const name = c.req.param('name');
    const [, type] = ASSET.exec(name) ?? [];
    if (type === undefined) return notFound(c);
    return sendFile(c, join(dir, 'assets', name), {
      'content-type': CONTENT_TYPES[type]!,
      // Asset names contain a content hash, so they can be cached forever.
      'cache-control': 'public, max-age=31536000, immutable',
    });
  });
}

async function sendFile(
  c: Context,
  file: string,
  headers: Record<string, string>,
): Promise<Response> {
  try {
    return c.body(await readFile(file), 200, { ...headers, ...SECURITY_HEADERS });
  } catch {
    return notFound(c);
  }
}

function notFound(c: Context): Response {
  return problemResponse(c, new RollcallError('NO_NODE', `${c.req.path} not found`));
}
