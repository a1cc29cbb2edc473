/**
 * Tests that the OpenAPI document is valid and matches the actual responses, and that no request
 * generated from it, valid or invalid, harms a member.
 */
import { Validator } from '@seriousme/openapi-schema-validator';
import { Ajv2020 } from 'ajv/dist/2020.js';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ERROR_CODES } from '../../../../src/common/model/errors.js';
import { scaled } from '../../../support/fault-injection/drill.js';
import { HttpHarness } from '../../../support/protocols/http/harness.js';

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

interface ApiOperation {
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
    `"Revision at which the instance ID was last claimed by a registration. Usable as a fencing token."`,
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
const PARAMETER_VALUES: Readonly<Record<string, fc.Arbitrary<string>>> = {
  wait: fc.constantFrom('1ms', '5ms', 'soon'),
  ttl: fc.constantFrom('2s', '15s', '1ms', 'x', '1000d'),
  for: fc.constantFrom('1h', '0', '99999999999d', '-1s'),
  state: fc.constantFrom('UP', 'draining', 'x'),
  tag: fc.constantFrom('a=b', 'a=', '=', 'x'),
};

function arbitraryText({ name, schema }: Parameter): fc.Arbitrary<string> {
  const { type } = schema;
  const valid =
    PARAMETER_VALUES[name] ??
    (type === 'integer'
      ? fc.oneof(fc.nat(20), fc.maxSafeNat()).map(String)
      : type === 'boolean'
        ? fc.constantFrom('true', 'false')
        : NAMES);
  return fc.oneof({ weight: 9, arbitrary: valid }, { weight: 1, arbitrary: NAMES });
}

function arbitraryValue(schema: Schema): fc.Arbitrary<unknown> {
  const { type, $ref, properties = {}, items, additionalProperties } = schema;
  if ($ref !== undefined)
    return arbitraryValue(document.components.schemas[$ref.split('/').at(-1)!]);
  if (schema.enum !== undefined) return fc.constantFrom(...schema.enum);
  switch (type) {
    case 'integer':
      return fc.oneof(fc.nat(70_000), fc.maxSafeNat());
    case 'boolean':
      return fc.boolean();
    case 'array':
      return fc.array(arbitraryValue(items!), { maxLength: 3 });
    case 'object': {
      if (additionalProperties) return fc.dictionary(NAMES, arbitraryValue(additionalProperties));
      const fields = Object.entries(properties).map(([name, propertySchema]) => [
        name,
        arbitraryValue(propertySchema),
      ]);
      return fc.record(Object.fromEntries(fields), { requiredKeys: [] });
    }
    default:
      return NAMES;
  }
}

/** Valid request bodies, keyed by the last path segment of their operation. */
const BODIES: Readonly<Record<string, object>> = {
  '{id}': { address: '10.0.0.1', port: 80, tags: { role: 'primary' }, ttlMs: 600_000 },
  '{region}': { endpoints: ['127.0.0.1:1'], services: ['imported'] },
  primary: { id: 'a' },
  split: { version: 'version=8', weight: 0 },
  rollout: { requireRollout: { off: true } },
  settings: { fields: { expected: '2' } },
  override: { action: 'drain', reason: 'test', for: '1h', force: true },
  drain: { reason: 'test', for: '1h', force: true },
  'drain-preview': { service: 'web', ids: ['a'] },
};

const validBody = (path: string): string => JSON.stringify(BODIES[path.split('/').at(-1)!] ?? {});

function arbitraryBody({
  path,
  requestBody,
}: ApiOperation): fc.Arbitrary<string | Uint8Array | undefined> {
  if (requestBody === undefined) return fc.constant(undefined);
  const schema = requestBody.content['application/json']?.schema;
  if (schema === undefined) return fc.uint8Array({ maxLength: 100 });
  return fc.oneof(
    { weight: 6, arbitrary: arbitraryValue(schema).map((value) => JSON.stringify(value)) },
    { weight: 4, arbitrary: fc.constant(validBody(path)) },
    { weight: 1, arbitrary: fc.json() },
    { weight: 1, arbitrary: fc.string() },
  );
}

const listOperations = (): ApiOperation[] =>
  Object.entries(document.paths).flatMap(([path, verbs]) =>
    Object.entries(verbs as object).map(([verb, operation]) => ({ verb, path, ...operation })),
  );

const arbitraryRequest = () =>
  fc.constantFrom(...listOperations()).chain((operation) => {
    const { parameters } = operation;
    const parameterValues = parameters.map((parameter) => {
      const text = arbitraryText(parameter);
      if (parameter.in === 'path') return text;
      return fc.oneof(
        { weight: 5, arbitrary: fc.constant(undefined) },
        { weight: 1, arbitrary: text },
      );
    });
    return fc.record({
      operation: fc.constant(operation),
      parameterValues: fc.tuple(...parameterValues),
      body: arbitraryBody(operation),
    });
  });

interface GeneratedRequest {
  readonly operation: ApiOperation;
  readonly parameterValues: readonly (string | undefined)[];
  readonly body: string | Uint8Array | undefined;
}

function send({ operation, parameterValues, body }: GeneratedRequest): Promise<Response> {
  let { path } = operation;
  const query = new URLSearchParams();
  const headers = new Headers();
  for (const [i, { name, in: location }] of operation.parameters.entries()) {
    const text = parameterValues[i];
    if (text === undefined) continue;
    if (location === 'path') path = path.replace(`{${name}}`, () => encodeURIComponent(text));
    else if (location === 'query') query.append(name, text);
    else headers.set(name, encodeURIComponent(text));
  }
  const options = {
    method: operation.verb.toUpperCase(),
    headers,
    ...(body !== undefined && { body }),
  };
  return fetch(`${http.base}/api/v1${path}?${query}`, options as RequestInit);
}

/**
 * Returns one request per operation, ordered so that all succeed. Random requests rarely register
 * an instance or hit an existing session.
 */
function buildValidRequests(session: number): GeneratedRequest[] {
  const names: Readonly<Record<string, string>> = {
    service: 'web',
    id: 'a',
    path: 'config',
    region: 'west',
    session: `${session}`,
  };
  const toRequest = (operation: ApiOperation): GeneratedRequest => ({
    operation,
    parameterValues: operation.parameters.map(({ name, in: location }) =>
      location === 'path' ? names[name] : undefined,
    ),
    body: operation.requestBody && validBody(operation.path),
  });
  const requestsByVerb = (wantedVerb: string) =>
    listOperations()
      .filter(({ verb }) => verb === wantedVerb)
      .map(toRequest);
  return [
    ...requestsByVerb('put'),
    ...requestsByVerb('get'),
    ...requestsByVerb('delete').reverse(),
    // A host without an agent has a record to remove only while it is drained.
    ...requestsByVerb('put').filter(({ operation }) => operation.path === '/hosts/{host}/drain'),
    ...requestsByVerb('delete').filter(({ operation }) => operation.path === '/hosts/{host}'),
  ];
}

test('random requests get responses that match the OpenAPI document, and the member stays healthy', {
  timeout: 600_000,
}, async () => {
  const ajv = new Ajv2020({ strict: false });
  ajv.addSchema({ ...document, $id: 'api' });
  const validateAgainstSchema = (pointer: string, body: unknown) => {
    const validate = ajv.getSchema(`api#${pointer}`)!;
    const isValid = validate(body);
    return { isValid, errors: validate.errors };
  };
  const succeededOperations = new Set<string>();
  const check = async (request: GeneratedRequest): Promise<void> => {
    const response = await send(request);
    const { status, headers } = response;
    const type = headers.get('content-type') ?? '';
    if (type.startsWith('text/event-stream')) return response.body!.cancel();
    const text = await response.text();
    expect(status, text).toBeLessThan(500);
    const { verb, path } = request.operation;
    if (status >= 400) {
      expect(type).toBe('application/problem+json');
      const problemDocument = JSON.parse(text);
      expect(ERROR_CODES).toContain(problemDocument.code);
      expect(validateAgainstSchema('/components/schemas/Problem', problemDocument)).toMatchObject({
        isValid: true,
      });
      return;
    }
    succeededOperations.add(`${verb} ${path}`);
    if (type !== 'application/json') return;
    const schemaPointer = `${path.replaceAll('/', '~1')}/${verb}/responses/200/content/application~1json`;
    const validation = validateAgainstSchema(
      `/paths/${encodeURI(schemaPointer)}/schema`,
      JSON.parse(text),
    );
    expect(validation, `${verb} ${path}`).toMatchObject({ isValid: true });
  };
  // Register a second instance, so that one can still be picked while instance `a` is drained. It
  // also provides a session for the requests to the session routes.
  await http.put('/services/web/instances/b', BODIES['{id}']!);
  const { session } = (await http.request('/sessions')).body.sessions[0];
  for (const request of buildValidRequests(session)) await check(request);
  expect(succeededOperations).toEqual(
    new Set(listOperations().map(({ verb, path }) => `${verb} ${path}`)),
  );
  succeededOperations.clear();
  const numRuns = scaled(1_000, 50_000);
  const property = fc.property(arbitraryRequest(), check);
  const { seed = 0 } = fc.readConfigureGlobal();
  const minOperations = listOperations().length * 0.7;
  // Many operations succeed only on an instance that an earlier request has registered, so the
  // number of requests that it takes to cover them depends on the seed.
  for (let round = 0; round < 20 && succeededOperations.size <= minOperations; round++)
    await fc.assert(property, { numRuns, seed: seed + round });
  expect(http.harness.member.service.status().hasQuorum).toBe(true);
  expect(succeededOperations.size).toBeGreaterThan(minOperations);
});
