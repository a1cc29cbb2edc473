/**
 * The table of inputs that `createFetch` must pass in every runtime. `fetch-targets.ts` has the
 * servers. Each case runs twice, so that it also meets the instance that refuses connections.
 */
import { Readable } from 'node:stream';

const ORIGIN = 'http://web.rollcall';
const LARGE = 3 * 1024 * 1024;
const CHUNK = 'x'.repeat(LARGE / 48);
const REJECTED = 'error INVALID_ARGUMENT';
const bytes = (text) => new TextEncoder().encode(text);
const post = (body, fields) => ({ method: 'POST', body, duplex: 'half', ...fields });
const secret = { headers: { authorization: 'Bearer example' } };
const withLength = { headers: { 'Content-Length': '3' } };
const go = (status, to) => `/go?status=${status}&to=${encodeURIComponent(to)}`;

async function* slowChunks(...texts) {
  for (const text of texts) {
    await new Promise((resolve) => setTimeout(resolve, 2));
    if (text instanceof Error) throw text;
    yield bytes(text);
  }
}
const stream = (...texts) => new Response(slowChunks(...texts)).body;

function form() {
  const data = new FormData();
  data.set('a', '1');
  data.set('file', new Blob(['2']), 'name.txt');
  return data;
}

function largeForm() {
  const data = form();
  data.set('large', new Blob(Array(48).fill(CHUNK)));
  return data;
}

function withReusedBuffer(call) {
  const buffer = bytes('abc');
  const response = call('/', post(buffer));
  buffer.fill(0);
  return response;
}

/** Each row has a name, the call, and what the server received or the error. */
const inputCases = (call) => [
  ['a path', () => call('/a?b=1#c'), 'GET /api/a?b=1'],
  ['a relative path', () => call('a'), 'GET /api/a'],
  ['an empty string', () => call(''), 'GET /api/'],
  ['a query', () => call('?a'), 'GET /api/?a'],
  ['an absolute URL', () => call(`${ORIGIN}/a`), 'GET /api/a'],
  ['a URL object', () => call(new URL(`${ORIGIN}/a`)), 'GET /api/a'],
  ['an object with toString', () => call({ toString: () => '/a' }), 'GET /api/a'],
  ['null options', () => call('/', null), 'GET /api/'],
  ['a Request', () => call(new Request(ORIGIN, secret)), 'GET /api/ authorized'],
  ['a Request with text', () => call(new Request(ORIGIN, post('abc'))), 'POST /api/ abc'],
  [
    'a Request with a form',
    () => call(new Request(`${ORIGIN}/form`, post(form()))),
    'a=1 file=name.txt',
  ],
  [
    'a Request with a stream',
    () => call(new Request(ORIGIN, post(stream('a', 'b')))),
    'POST /api/ ab chunked',
  ],
  [
    'a large Request',
    () => call(new Request(`${ORIGIN}/size`, post('x'.repeat(LARGE)))),
    `${LARGE}`,
  ],
  [
    'a Request with overrides',
    () => call(new Request(ORIGIN, post('a')), { method: 'PUT', body: 'b' }),
    'PUT /api/ b',
  ],
  [
    'the length of a Request with a large Blob',
    () => call(new Request(`${ORIGIN}/length`, post(new Blob(Array(48).fill(CHUNK))))),
    `${LARGE}`,
  ],
  [
    'the length of a Request with a large form',
    () =>
      call(new Request(`${ORIGIN}/length`, post(largeForm())))
        .then((response) => response.text())
        .then((length) => `${length > LARGE}`),
    'true',
  ],
  [
    'the length of a large Request that was inspected and cloned',
    () => {
      const request = new Request(`${ORIGIN}/length`, post(new Blob(Array(48).fill(CHUNK))));
      return call(request.body && request.clone());
    },
    `${LARGE}`,
  ],
  [
    'the type of a Request with bytes',
    () => call(new Request(`${ORIGIN}/type`, post(bytes('a')))),
    'none',
  ],
  ['an empty Request', () => call(new Request(`${ORIGIN}/length`, post(new Blob([])))), '0'],
  [
    'a Request with a large stream',
    () => call(new Request(`${ORIGIN}/size`, post(stream(...Array(48).fill(CHUNK))))),
    `${LARGE}`,
  ],
  ['a Content-Length', () => call('/', post('abc', withLength)), 'POST /api/ abc'],
  [
    'a Request with a Content-Length',
    () => call(new Request(ORIGIN, post('abc', withLength))),
    'POST /api/ abc',
  ],
  ['a Request as options', () => call('/size', new Request('http://gateway/', post('abc'))), '3'],
  ['header pairs', () => call('/', { headers: [['Authorization', 'a']] }), 'GET /api/ authorized'],
  ['Headers', () => call('/', { headers: new Headers(secret.headers) }), 'GET /api/ authorized'],
  ['a lowercase method', () => call('/', { method: 'delete' }), 'DELETE /api/'],
  ['HEAD', () => call('/', { method: 'HEAD' }), ''],
  ['text', () => call('/', post('abc')), 'POST /api/ abc'],
  ['a typed array', () => call('/', post(bytes('_abc').subarray(1))), 'POST /api/ abc'],
  ['an ArrayBuffer', () => call('/', post(bytes('abc').buffer)), 'POST /api/ abc'],
  ['a DataView', () => call('/', post(new DataView(bytes('abc').buffer))), 'POST /api/ abc'],
  ['a buffer that is reused', () => withReusedBuffer(call), 'POST /api/ abc'],
  ['a Blob', () => call('/', post(new Blob(['abc']))), 'POST /api/ abc'],
  ['URLSearchParams', () => call('/form', post(new URLSearchParams('a=1'))), 'a=1'],
  ['FormData', () => call('/form', post(form())), 'a=1 file=name.txt'],
  ['a stream', () => call('/', post(stream('a', 'b'))), 'POST /api/ ab chunked'],
  ['a large stream', () => call('/size', post(stream(...Array(48).fill(CHUNK)))), `${LARGE}`],
  ['an async iterable', () => call('/', post(slowChunks('a', 'b'))), 'POST /api/ ab chunked'],
  ['a Node.js stream', () => call('/size', post(Readable.from([bytes('ab')]))), '2'],
  [
    'a stream that fails',
    () => call('/', post(stream('a', new TypeError('failed')))),
    'error TypeError',
  ],
  ['GET with a body', () => call('/', { body: 'a' }), 'error TypeError'],
  ['an invalid header', () => call('/', { headers: { 'a b': '' } }), 'error TypeError'],
  ['an aborted signal', () => call('/', { signal: AbortSignal.abort() }), 'error AbortError'],
  ['a timeout', () => call('/hang', { signal: AbortSignal.timeout(50) }), 'error TimeoutError'],
  [
    "a Request's signal",
    () => call(new Request(ORIGIN, { signal: AbortSignal.abort() })),
    'error AbortError',
  ],
];

const pathCases = (call, other) => [
  ...[
    [`//${other}/a`, `GET /api//${other}/a authorized`],
    [`/\\${other}/a`, `GET /api//${other}/a authorized`],
    [`/\t/${other}/a`, `GET /api//${other}/a authorized`],
    [`/.//${other}/a`, `GET /api//${other}/a authorized`],
    [`@${other}/a`, `GET /api/@${other}/a authorized`],
    ['/..%2fa?b=%2f', 'GET /api/a?b=%2f authorized'],
    ['/..;/a', 'GET /api/a authorized'],
    ['/a%2fb;c', 'GET /api/a%2fb;c authorized'],
    ['/../a', 'GET /api/a authorized'],
    ['/%2e%2E/a', 'GET /api/a authorized'],
    [` //${other}/`, REJECTED],
    [`\\\\${other}/`, REJECTED],
    [`http://${other}/`, REJECTED],
    [`${ORIGIN}@${other}/`, REJECTED],
    [`${ORIGIN}.localhost/`, REJECTED],
    ['http://flaky.rollcall/', REJECTED],
    ['data:,a', REJECTED],
  ].map(([path, expected]) => [JSON.stringify(path), () => call(path, secret), expected]),
  ['a URL of another host', () => call(new URL(`http://${other}/`), secret), REJECTED],
  ['a Request for another host', () => call(new Request(`http://${other}/`, secret)), REJECTED],
];

const describe = ({ status, url, redirected, headers }) =>
  `${status} ${url} ${redirected} ${headers.get('location')}`;

const responseCases = (call, other) => [
  ['a compressed response', () => call('/gzip'), 'decompressed'],
  ['a clone', async () => describe((await call('/a')).clone()), `200 ${ORIGIN}/a false null`],
  ['a redirect', () => call(go(302, '/api/a'), secret), 'GET /api/a authorized'],
  [
    'the URL after a redirect',
    () => call(go(301, 'a')).then(describe),
    `200 ${ORIGIN}/a true null`,
  ],
  ['a Location in UTF-8', () => call(go(302, 'caf\xc3\xa9')), 'GET /api/caf%C3%A9'],
  ['302 after POST', () => call(go(302, 'a'), post('b')), 'GET /api/a'],
  ['303 after PUT', () => call(go(303, 'a'), post('b', { method: 'PUT' })), 'GET /api/a'],
  [
    '307 with a Request',
    () => call(new Request(ORIGIN + go(307, 'a'), post('b'))),
    'POST /api/a b',
  ],
  ['a redirect out of the base path', () => call(go(302, '/a'), secret), 'GET /a'],
  ['a redirect to another host', () => call(go(302, `//${other}/`), secret), 'other GET /'],
  ['a redirect to another scheme', () => call(go(302, 'data:,a')), 'error TypeError'],
  // The `fetch` of Next.js copies the response to a GET, and itself throws for this status.
  ['a status above 599', async () => `${(await call(go(999, 'a'), post('b'))).status}`, '999'],
  ['a redirect loop', () => call(go(302, '#a')), 'error TypeError'],
  ['redirect: error', () => call(go(302, 'a'), { redirect: 'error' }), 'error TypeError'],
  ...[302, 201, 204].map((status) => [
    `the Location of a ${status}`,
    () => call(go(status, '/api/a'), { redirect: 'manual' }).then(describe),
    `${status} ${ORIGIN}${go(status, '/api/a')} false /a`,
  ]),
];

const readOutcome = (send) =>
  (async () => send())()
    .then((result) => result.text?.() ?? result)
    .catch((error) => `error ${error.name === 'RollcallError' ? error.code : error.name}`);

/** Both instances of `flaky` fail the first request for each URL. */
function retryCases(createFetch, flaky) {
  const call = (path, init, options) =>
    createFetch(flaky, options)(`${path}?${Math.random()}`, init);
  const hasPools = !('Bun' in globalThis || 'Deno' in globalThis);
  return [
    ['GET after a reset', () => call('/reset-once'), 'retried'],
    ['PUT after a close', () => call('/close-once', { method: 'PUT', body: 'a' }), 'retried'],
    ['POST after a reset', () => call('/reset-once', post('a')).catch(() => 'failed'), 'failed'],
    ['attemptTimeoutMs', () => call('/hang-once', {}, { attemptTimeoutMs: 1_000 }), 'retried'],
    [
      'maxAttempts',
      () => call('/reset-once', {}, { maxAttempts: 1 }).catch(() => 'failed'),
      'failed',
    ],
    ['pool', () => call('/size', {}, { pool: { connections: 1 } }), hasPools ? '0' : REJECTED],
  ];
}

async function countAttempts(view, web) {
  const { url } = web.instances.find(({ id }) => id === 'dead');
  let count = 0;
  await (await view.ready()).run(() => fetch(`${url}/${count++}`)).catch(() => undefined);
  return `${count}`;
}

/** Returns the expected and the actual outcomes, by the name of the case. */
export async function runFetchCases(client, createFetch, other) {
  const balancing = { ejection: false, breaker: false, retry: { minRetries: 1_000 } };
  const discover = (name) => client.discover(name, { policy: 'round-robin', balancing });
  const web = discover('web');
  const call = createFetch(web);
  const callAny = createFetch(client);
  const cases = [
    ...[inputCases, pathCases, responseCases].flatMap((list) => list(call, other)),
    ...retryCases(createFetch, discover('flaky')),
    ['a client and a service', () => callAny(`${ORIGIN}/a`), 'GET /api/a'],
    ['a client and another host', () => callAny(`http://${other}/`), 'other GET /'],
    ['a client and a path', () => callAny('/'), 'error TypeError'],
    [
      'no instance',
      () => callAny('http://none.rollcall').catch(({ cause }) => cause.code),
      'NO_INSTANCE',
    ],
    ['run, when another server refuses', () => countAttempts(discover('flaky'), web), '1'],
    [
      'run',
      // Deno's error does not tell whether the request was sent.
      () => web.run(({ url }) => fetch(url, post('a')), { idempotent: 'Deno' in globalThis }),
      'POST /api a',
    ],
    [
      'address detection',
      async () => (await client.register('own', 80)).instance.address,
      '127.0.0.1',
    ],
  ];
  const [expected, actual] = [{}, {}];
  for (const [name, send, outcome] of cases) {
    expected[name] = [outcome, outcome];
    actual[name] = [await readOutcome(send), await readOutcome(send)];
  }
  return { expected, actual };
}
