/** The coherence test's clients of Consul, the REST API and Eureka. */
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { send } from './http.js';
import { type Connection, DENIED, RETRY_MS, type Reader, StreamedList } from './reader.js';

async function get({ token, signal, hold }: Connection, url: string, headers = {}) {
  const response = await send(url, { token, signal, headers });
  const status = response.statusCode!;
  if ([200, 304, 404].includes(status)) return response;
  if (status === 403) hold(DENIED);
  if (status === 400) hold(undefined);
  throw new Error(`${status}: ${await text(response)}`);
}

async function getJson(connection: Connection, url: string, headers = {}) {
  const response = await get(connection, url, headers);
  const body = await text(response);
  return { headers: response.headers, json: response.statusCode === 200 ? JSON.parse(body) : null };
}

const withQuery = (path: string, query: string) =>
  `${path}${path.includes('?') ? '&' : '?'}${query}`;

/** As documented, a member or an agent that joins or fails ends no blocking query. */
function withoutPool(json: unknown): unknown {
  return Array.isArray(json) ? json.filter(({ Node }) => !/^(r\d|agent-)/.test(Node)) : json;
}

export const blockingQuery = (path: string): Reader => ({
  name: `Consul ${path}`,
  create() {
    let index: unknown;
    return async (connection) => {
      const query = index ? `index=${index}&wait=${connection.wait}` : '';
      const url = `${connection.at.consul}/v1/${withQuery(path, query)}`;
      const { headers, json } = await getJson(connection, url);
      index = headers['x-consul-index'];
      connection.hold(withoutPool(json));
    };
  },
});

export const longPoll = (path: string): Reader => ({
  name: `long poll ${path}`,
  create() {
    let after: number | undefined;
    return async (connection) => {
      const query = after ? `after=${after}&wait=${connection.wait}` : '';
      const url = `${connection.at.http}/api/v1/services/${withQuery(path, query)}`;
      const { json } = await getJson(connection, url);
      after = json.changed;
      connection.hold(json.instances);
    };
  },
});

/** Polls like an HTTP cache, with the ETag of its last response. */
export const conditionalPoll = (path: string): Reader => ({
  name: `poll ${path}`,
  create() {
    let condition = {};
    let cached: unknown;
    return async (connection) => {
      const url = `${connection.at.http}/api/v1/${path}`;
      const { headers, json } = await getJson(connection, url, condition);
      condition = headers.etag ? { 'if-none-match': headers.etag } : {};
      cached = json?.instances ?? json ?? cached;
      connection.hold(cached);
      await sleep(RETRY_MS, undefined, connection);
    };
  },
});

export const eventStream = (path: string): Reader => ({
  name: `SSE ${path}`,
  create() {
    const list = new StreamedList();
    let resumeHeaders = {};
    const apply = (event: string, { hold }: Connection) => {
      const [, id, type, data] = event.match(/^id: (.*)\nevent: (.*)\ndata: (.*)/m) ?? [];
      if (data === undefined) return;
      const json = JSON.parse(data);
      resumeHeaders = { 'last-event-id': id };
      if (type === 'settings') list.settings = json;
      if (type === 'snapshot') list.replace(json.instances);
      for (const change of json.changes ?? []) list.apply(change.instance, change.type === 'LEAVE');
      hold(list.value);
    };
    return async (connection) => {
      const url = `${connection.at.http}/api/v1/services/${withQuery(path, 'watch=true')}`;
      let rest = '';
      for await (const chunk of await get(connection, url, resumeHeaders)) {
        const events = `${rest}${chunk}`.split('\n\n');
        rest = events.pop()!;
        for (const event of events) apply(event, connection);
      }
      throw new Error('the stream has ended');
    };
  },
});

function computeEurekaHash(instances: Iterable<{ readonly status: string }>): string {
  return [...Map.groupBy(instances, ({ status }) => status)]
    .map(([status, { length }]) => `${status}_${length}_`)
    .sort()
    .join('');
}

/** Like Netflix's client, it applies deltas, and fetches everything only if the hash then differs. */
export const eurekaClient: Reader = {
  name: 'Eureka deltas',
  isMembersOnly: true,
  create() {
    const instances = new Map<string, { status: string }>();
    let isInSync = false;
    return async (connection) => {
      const url = `${connection.at.eureka}/eureka/apps${isInSync ? '/delta' : ''}`;
      const { applications } = (await getJson(connection, url)).json;
      if (!isInSync) instances.clear();
      for (const application of applications.application)
        for (const { actionType, ...instance } of application.instance) {
          const key = `${application.name}/${instance.instanceId}`;
          if (actionType === 'DELETED') instances.delete(key);
          else instances.set(key, instance);
        }
      isInSync = computeEurekaHash(instances.values()) === applications.apps__hashcode;
      connection.hold(Object.fromEntries(instances));
      await sleep(RETRY_MS, undefined, connection);
    };
  },
};
