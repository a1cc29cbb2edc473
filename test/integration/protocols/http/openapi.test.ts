/**
 * Tests that the OpenAPI document is valid and matches the actual responses, and that no request
 * generated from it, valid or invalid, harms a member.
 */
import { Validator } from '@seriousme/openapi-schema-validator';
import { Ajv2020 } from 'ajv/dist/2020.js';
import fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ERROR_CODES } from '../../../../src/model/errors.js';
import { scaled } from '../../../support/drill.js';
import { HttpHarness } from '../../../support/protocols/http/asking.js';

interface Schema {
  readonly type?: string;
  readonly enum?: readonly string[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | false;
  readonly $ref?: string;
}

interface Parameter {
  readonly name: string;
  readonly in: 'path' | 'query' | 'header';
  readonly schema: Schema;
}

interface Described {
  readonly verb: string;
  readonly path: string;
  readonly parameters: readonly Parameter[];
  readonly requestBody?: {
    readonly content: Readonly<Record<string, { readonly schema?: Schema }>>;
  };
}

let http: HttpHarness;
// biome-ignore lint/suspicious/noExplicitAny: the raw OpenAPI document is untyped.
let document: any;
beforeAll(async () => {
  http = await HttpHarness.start();
  document = (await http.request('/openapi.json')).body;
});
afterAll(() => http.stop());

test('the OpenAPI document is valid and includes field descriptions', async () => {
  const { valid, errors } = await new Validator().validate(structuredClone(document));
  expect(errors).toBeUndefined();
  expect(valid).toBe(true);
  const { schemas } = document.components;
  expect(schemas.Instance.properties.incarnation.description).toMatchInlineSnapshot(
    `"Revision of the latest claim: a fencing token."`,
  );
});

/** Generates names that sometimes exist, along with arbitrary and hostile strings. */
const NAMES = fc.oneof(
  fc.constantFrom('web', 'a', 'b', 'config', '1', '7'),
  fc.string({ unit: 'grapheme', maxLength: 20 }),
  fc.constantFrom('.', '..', '<script>', '%', 'a/b', '\u0000', '-', '__proto__', 'constructor'),
);
/**
 * Values for specific parameters. The `wait` values are short so that no request blocks for long.
 */
const TEXTS: Readonly<Record<string, fc.Arbitrary<string>>> = {
  wait: fc.constantFrom('1ms', '5ms', 'soon'),
  ttl: fc.constantFrom('2s', '15s', '1ms', 'x', '1000d'),
  for: fc.constantFrom('1h', '0', '99999999999d', '-1s'),
  state: fc.constantFrom('UP', 'draining', 'x'),
  tag: fc.constantFrom('a=b', 'a=', '=', 'x'),
};

function textFor({ name, schema }: Parameter): fc.Arbitrary<string> {
  const { type } = schema;
  const valid =
    TEXTS[name] ??
    (type === 'integer'
      ? fc.oneof(fc.nat(20), fc.maxSafeNat()).map(String)
      : type === 'boolean'
        ? fc.constantFrom('true', 'false')
        : NAMES);
  return fc.oneof({ weight: 9, arbitrary: valid }, { weight: 1, arbitrary: NAMES });
}

function valueFor(schema: Schema): fc.Arbitrary<unknown> {
  const { type, $ref, properties = {}, items, additionalProperties } = schema;
  if ($ref !== undefined) return valueFor(document.components.schemas[$ref.split('/').at(-1)!]);
  if (schema.enum !== undefined) return fc.constantFrom(...schema.enum);
  switch (type) {
    case 'integer':
      return fc.oneof(fc.nat(70_000), fc.maxSafeNat());
    case 'boolean':
      return fc.boolean();
    case 'array':
      return fc.array(valueFor(items!), { maxLength: 3 });
    case 'object': {
      if (additionalProperties) return fc.dictionary(NAMES, valueFor(additionalProperties));
      const fields = Object.entries(properties).map(([name, of]) => [name, valueFor(of)]);
      return fc.record(Object.fromEntries(fields), { requiredKeys: [] });
    }
    default:
      return NAMES;
  }
}

/** Valid request bodies, keyed by the last path segment of their operation. */
const BODIES: Readonly<Record<string, object>> = {
  '{id}': { address: '10.0.0.1', port: 80 },
  settings: { fields: { expected: '2' } },
  override: { action: 'drain', reason: 'test', for: '1h' },
};

const validBody = (path: string): string => JSON.stringify(BODIES[path.split('/').at(-1)!] ?? {});

function bodyFor({ path, requestBody }: Described): fc.Arbitrary<string | Uint8Array | undefined> {
  if (requestBody === undefined) return fc.constant(undefined);
  const schema = requestBody.content['application/json']?.schema;
  if (schema === undefined) return fc.uint8Array({ maxLength: 100 });
  return fc.oneof(
    { weight: 6, arbitrary: valueFor(schema).map((value) => JSON.stringify(value)) },
    { weight: 4, arbitrary: fc.constant(validBody(path)) },
    { weight: 1, arbitrary: fc.json() },
    { weight: 1, arbitrary: fc.string() },
  );
}

const described = (): Described[] =>
  Object.entries(document.paths).flatMap(([path, verbs]) =>
    Object.entries(verbs as object).map(([verb, row]) => ({ verb, path, ...row })),
  );

const requests = () =>
  fc.constantFrom(...described()).chain((row) => {
    const { parameters } = row;
    const said = parameters.map((parameter) => {
      const text = textFor(parameter);
      if (parameter.in === 'path') return text;
      return fc.oneof(
        { weight: 5, arbitrary: fc.constant(undefined) },
        { weight: 1, arbitrary: text },
      );
    });
    return fc.record({ row: fc.constant(row), said: fc.tuple(...said), body: bodyFor(row) });
  });

interface Made {
  readonly row: Described;
  readonly said: readonly (string | undefined)[];
  readonly body: string | Uint8Array | undefined;
}

function send({ row, said, body }: Made): Promise<Response> {
  let { path } = row;
  const query = new URLSearchParams();
  const headers = new Headers();
  for (const [i, { name, in: place }] of row.parameters.entries()) {
    const text = said[i];
    if (text === undefined) continue;
    if (place === 'path') path = path.replace(`{${name}}`, () => encodeURIComponent(text));
    else if (place === 'query') query.append(name, text);
    else headers.set(name, encodeURIComponent(text));
  }
  const options = { method: row.verb.toUpperCase(), headers, ...(body !== undefined && { body }) };
  return fetch(`${http.base}/api/v1${path}?${query}`, options as RequestInit);
}

/**
 * Returns one request per operation, ordered so that all succeed. Random requests rarely register
 * an instance or hit an existing session.
 */
function rightRequests(session: number): Made[] {
  const names: Readonly<Record<string, string>> = {
    service: 'web',
    id: 'a',
    path: 'config',
    session: `${session}`,
  };
  const made = (row: Described): Made => ({
    row,
    said: row.parameters.map(({ name, in: place }) => (place === 'path' ? names[name] : undefined)),
    body: row.requestBody && validBody(row.path),
  });
  const by = (wanted: string) =>
    described()
      .filter(({ verb }) => verb === wanted)
      .map(made);
  return [...by('put'), ...by('get'), ...by('delete').reverse()];
}

test('random requests get responses that match the OpenAPI document, and the member stays healthy', {
  timeout: 600_000,
}, async () => {
  const ajv = new Ajv2020({ strict: false });
  ajv.addSchema({ ...document, $id: 'api' });
  const fits = (pointer: string, body: unknown) => {
    const validate = ajv.getSchema(`api#${pointer}`)!;
    const isValid = validate(body);
    return { isValid, errors: validate.errors };
  };
  const seen = new Set<string>();
  const check = async (made: Made): Promise<void> => {
    const response = await send(made);
    const { status, headers } = response;
    const type = headers.get('content-type') ?? '';
    if (type.startsWith('text/event-stream')) return response.body!.cancel();
    const text = await response.text();
    expect(status, text).toBeLessThan(500);
    const { verb, path } = made.row;
    if (status >= 400) {
      expect(type).toBe('application/problem+json');
      const problem = JSON.parse(text);
      expect(ERROR_CODES).toContain(problem.code);
      expect(fits('/components/schemas/Problem', problem)).toMatchObject({ isValid: true });
      return;
    }
    seen.add(`${verb} ${path}`);
    if (type !== 'application/json') return;
    const place = `${path.replaceAll('/', '~1')}/${verb}/responses/200/content/application~1json`;
    const answer = fits(`/paths/${encodeURI(place)}/schema`, JSON.parse(text));
    expect(answer, `${verb} ${path}`).toMatchObject({ isValid: true });
  };
  // This instance gets picked while the other one is drained, and it provides the session for the
  // session routes.
  await http.put('/services/web/instances/b?ttl=10m', BODIES['{id}']!);
  const { session } = (await http.request('/sessions')).body.sessions[0];
  for (const made of rightRequests(session)) await check(made);
  expect(seen).toEqual(new Set(described().map(({ verb, path }) => `${verb} ${path}`)));
  seen.clear();
  const numRuns = scaled(1_000, 50_000);
  await fc.assert(fc.asyncProperty(requests(), check), { numRuns });
  expect(http.harness.member.service.status().hasQuorum).toBe(true);
  expect(seen.size).toBeGreaterThan(described().length * 0.7);
});
