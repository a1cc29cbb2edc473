/** HTTPS servers that offer HTTP/2 and HTTP/1.1, and the clients that call them through a view. */
import {
  createSecureServer,
  type Http2SecureServer,
  type Http2ServerRequest,
  type Http2ServerResponse,
} from 'node:http2';
import { PassThrough, Readable } from 'node:stream';
import { Agent } from 'undici';
import { onTestFinished } from 'vitest';
import type { Discovery } from '../../../../src/client/index.js';
import {
  createDispatcher,
  createFetch,
  type DispatcherOptions,
} from '../../../../src/client/integrations/http/index.js';
import { createAuthority } from '../../security/certificates.js';

const authority = createAuthority('test authority');
export const ca = authority.certificate;
export const { certificate: cert, key } = authority.issue('localhost');

export type Http2Handler = (request: Http2ServerRequest, response: Http2ServerResponse) => unknown;

export function createHttp2Server(handler: Http2Handler): Http2SecureServer {
  return createSecureServer({ cert, key, allowHTTP1: true }, handler);
}

export function own<T extends { destroy(): unknown }>(client: T): T {
  onTestFinished(async () => void (await client.destroy()));
  return client;
}

/** Sends a request, and resolves with the body of its response. */
export type Send = (method: string, path: string, body?: string) => Promise<string>;
type CreateSend = (view: Discovery, options?: DispatcherOptions) => Send;

const origin = 'http://web.rollcall';
const trusting = (options?: DispatcherOptions) => ({ pool: { connect: { ca } }, ...options });

const withDispatcher =
  (toBody: (text: string) => string | Readable): CreateSend =>
  (view, options) => {
    const dispatcher = own(createDispatcher(view, trusting(options)));
    return async (method, path, text) => {
      const body = text === undefined ? null : toBody(text);
      return (await dispatcher.request({ origin, method, path, body })).body.text();
    };
  };

export const INTEGRATIONS = {
  createFetch: (view, options) => {
    const send = createFetch(view, trusting(options));
    return async (method, path, body) => (await send(path, { method, body })).text();
  },
  createDispatcher: withDispatcher((text) => text),
  'fetch with createDispatcher': (view, options) => {
    const dispatcher = own(createDispatcher(view, trusting(options)));
    return async (method, path, body) =>
      (await fetch(origin + path, { method, body, dispatcher })).text();
  },
} satisfies Record<string, CreateSend>;

/** Every way to send a request over HTTP/2. */
export const HTTP2_CLIENTS = {
  ...INTEGRATIONS,
  'createDispatcher with a stream': withDispatcher((text) =>
    Readable.from(text.match(/.{1,9000}/g)!),
  ),
  'createDispatcher with an ended stream': withDispatcher((text) => new PassThrough().end(text)),
  'run with fetch': (view) => {
    const dispatcher = own(new Agent({ connect: { ca } }));
    return (method, path, body) =>
      view.run(async ({ url }) => (await fetch(url + path, { method, body, dispatcher })).text());
  },
} satisfies Record<string, CreateSend>;
