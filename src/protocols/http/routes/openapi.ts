/** Generates an OpenAPI document from the route table, for client generators and API tools. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { VERSION } from '../../../common/gen/version.js';
import {
  extractProtoComments,
  fieldSchema,
  type JsonSchema,
  messageSchemas,
  type ProtoComments,
} from '../../../common/rpc/proto-json.js';
import { NAMESPACE_HEADER } from '../../../common/rpc/service-definitions.js';
import { PACKAGE_DIR } from '../ui/static-files.js';
import type { Parameters } from './request-params.js';
import type { Route } from './route-builders.js';

const PROTOS = join(PACKAGE_DIR, 'proto', 'rollcall', 'v1');

/**
 * Returns the OpenAPI document as JSON. Descriptions come from the comments in the .proto files, if
 * those are installed.
 */
export async function renderOpenApi(routes: readonly Route<never>[]): Promise<string> {
  const comments = await readComments().catch(() => new Map<string, string>());
  return `${JSON.stringify(buildOpenApi(routes, comments), undefined, 1)}\n`;
}

async function readComments(): Promise<ProtoComments> {
  const names = await readdir(PROTOS);
  return extractProtoComments(
    await Promise.all(names.map((name) => readFile(join(PROTOS, name), 'utf8'))),
  );
}

const REF = '#/components/schemas/';
const refTo = (name: string): JsonSchema => ({ $ref: `${REF}${name}` });

const PROBLEM_SCHEMA: JsonSchema = {
  type: 'object',
  description: 'Match on code; the messages may change.',
  properties: {
    status: { type: 'integer' },
    title: { type: 'string' },
    detail: { type: 'string', description: 'The error message.' },
    hint: { type: 'string', description: 'How to resolve the error.' },
    code: { type: 'string', description: 'An error code from docs/reference/errors.md.' },
    reason: {
      type: 'string',
      description: 'A more specific cause, such as TOKEN_EXPIRED. Most errors have none.',
    },
    outcome: {
      type: 'string',
      enum: ['not-applied', 'unknown'],
      description: 'Whether the request is known to have had no effect.',
    },
    retryable: { type: 'boolean', description: 'The same request may succeed later.' },
  },
};

const NAMESPACE = { name: NAMESPACE_HEADER, in: 'header', schema: { type: 'string' } };

type Schemas = Readonly<Record<string, JsonSchema>>;

function buildOpenApi(routes: readonly Route<never>[], comments: ProtoComments): object {
  const messageNames = new Set<string>();
  for (const { body, response } of routes) {
    collectMessageNames(body, messageNames);
    collectMessageNames(response, messageNames);
  }
  const schemas = messageSchemas(messageNames, comments);
  const paths: Record<string, Record<string, object>> = {};
  for (const route of routes) {
    const path = paths[route.path] ?? {};
    path[route.verb.toLowerCase()] = toOpenApiOperation(route, schemas);
    paths[route.path] = path;
  }
  return {
    openapi: '3.1.0',
    info: { title: 'Rollcall', version: VERSION },
    servers: [{ url: '/api/v1' }],
    security: [{}, { token: [] }],
    paths,
    components: {
      securitySchemes: { token: { type: 'http', scheme: 'bearer' } },
      schemas: { ...schemas, Problem: PROBLEM_SCHEMA },
    },
  };
}

/** Collects the names of the messages that a schema refers to, directly or in nested references. */
function collectMessageNames(
  schema: string | JsonSchema | undefined,
  messageNames: Set<string>,
): void {
  if (schema === 'bytes') return;
  if (typeof schema === 'string') return void messageNames.add(schema);
  for (const [, name] of (JSON.stringify(schema) ?? '').matchAll(/schemas\/(\w+)"/g))
    messageNames.add(name!);
}

function toOpenApiOperation(route: Route<never>, schemas: Schemas): object {
  const { summary, response, media = [] } = route;
  const pathParameters = toPathParameters(route);
  const schema = typeof response === 'string' ? refTo(response) : response;
  const otherMediaTypes = Object.fromEntries(media.map((type) => [type, {}]));
  return {
    summary,
    parameters: [
      ...pathParameters,
      ...toOpenApiParameters('query', route.parameters),
      ...toOpenApiParameters('header', route.headers ?? {}),
      NAMESPACE,
    ],
    ...toRequestBody(route, schemas),
    responses: {
      200: {
        description: 'success',
        content: { 'application/json': { schema }, ...otherMediaTypes },
      },
      default: {
        description: 'the request failed, or its outcome is unknown',
        content: { 'application/problem+json': { schema: refTo('Problem') } },
      },
    },
  };
}

/** Builds the request body schema, omitting fields that the path already supplies. */
function toRequestBody({ body, path, extraParams = {} }: Route<never>, schemas: Schemas): object {
  if (body === undefined) return {};
  if (body === 'bytes') return { requestBody: { content: { 'application/octet-stream': {} } } };
  const fields = Object.entries(schemas[body]!.properties!);
  const bodyFields = fields.filter(([name]) => !path.includes(`{${name}}`));
  const properties = { ...Object.fromEntries(bodyFields), ...extraParams };
  const schema = { type: 'object', properties, additionalProperties: false };
  return { requestBody: { content: { 'application/json': { schema } } } };
}

function toPathParameters({ path }: Route<never>): object[] {
  const names = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => name!);
  return names.map((name) => {
    const session = name === 'session' ? fieldSchema('GetSessionRequest', name) : undefined;
    const schema = session ?? { type: 'string' };
    const description =
      name === 'path' ? 'node path, with segments separated by slashes' : undefined;
    return { name, in: 'path', required: true, schema, ...(description && { description }) };
  });
}

function toOpenApiParameters(location: string, parameters: Parameters): object[] {
  return Object.entries(parameters).map(([name, { description, ...schema }]) => {
    return { name, in: location, schema, ...(description && { description }) };
  });
}
