/**
 * Serves the built web UI with sample data, to show states that are slow to set up for real, such
 * as thousands of services or outages.
 */
import { readFileSync } from 'node:fs';
import { createServer, type Server, type ServerResponse } from 'node:http';
import { join } from 'node:path';
import { makeSampleViews, type Scene } from './samples.js';

const KEEPALIVE_INTERVAL_MS = 5_000;
const CONTENT_TYPES: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  js: 'text/javascript',
  css: 'text/css',
  svg: 'image/svg+xml',
};

/**
 * Creates the sample server. `getScene` is called for each view, so a test can change the scene.
 * Its `time` defaults to now.
 */
export function serveSamples(
  dir: string,
  getScene: () => Omit<Scene, 'time'> & Partial<Pick<Scene, 'time'>>,
): Server {
  return createServer((request, response) => {
    const url = new URL(request.url!, 'http://page');
    const [, name] = /^\/ui\/views\/(\w+)$/.exec(url.pathname) ?? [];
    if (name === undefined) return sendFile(response, dir, url.pathname.replace(/^\/ui\//, ''));
    const views = makeSampleViews({ time: Date.now(), ...getScene() }, url.searchParams);
    const view = JSON.stringify(views[name as keyof typeof views]);
    if (request.headers.accept !== 'text/event-stream') {
      response.writeHead(200, { 'content-type': 'application/json' }).end(view);
      return;
    }
    response.writeHead(200, { 'content-type': 'text/event-stream' });
    response.write(`event: view\ndata: ${view}\n\n`);
    const timer = setInterval(() => response.write(': alive\n\n'), KEEPALIVE_INTERVAL_MS);
    response.on('close', () => clearInterval(timer));
  });
}

function sendFile(response: ServerResponse, dir: string, path: string): void {
  const name = path === '' ? 'index.html' : path;
  try {
    const body = readFileSync(join(dir, name));
    const headers = {
      'content-type': CONTENT_TYPES[name.split('.').at(-1)!] ?? 'text/plain',
      'content-security-policy': "default-src 'self'; frame-ancestors 'none'; base-uri 'none'",
    };
    response.writeHead(200, headers).end(body);
  } catch {
    response.writeHead(404).end();
  }
}
