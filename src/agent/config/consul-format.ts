/** Consul's JSON service definitions. They are the bodies of its agent API, with a few more keys. */

import * as v from 'valibot';
import { probeTtlMs } from '../../common/health/probe-ttl.js';
import { invalidArgument } from '../../common/model/errors.js';
import {
  CHECK_FIELDS,
  parseCheck,
  parseSchedule,
  toCheckSpec,
  toDeregisterAfterMs,
} from '../../protocols/consul/check-parser.js';
import {
  listServiceChecks,
  parseService,
  SERVICE_FIELDS,
  toHostEntry,
  toNodeCheck,
} from '../../protocols/consul/registration-parser.js';
import {
  FLAG,
  fields,
  isZero,
  list,
  STRING,
  TEXT,
  unsupported,
} from '../../protocols/consul/request-body.js';
import { toLocalMachine } from '../local-machine.js';
import type { LocalCheck } from '../registry/service-definition.js';
import {
  onlyKeys,
  parseValue,
  requireValidService,
  type ServiceEntry,
  withPosition,
} from './config-entry.js';

/** The timeout of a script check that specifies none, as in Consul. */
const SCRIPT_TIMEOUT_MS_DEFAULT = 30_000;

/** Like `fields`, but an unknown key is an error even if its value is zero. */
function strictFields<const Entries extends v.ObjectEntries>(entries: Entries) {
  const schema = fields(entries);
  return v.pipe(schema, onlyKeys<v.InferOutput<typeof schema>>(Object.keys(entries)));
}

/** A block that may also be a list of blocks, which is how tools convert HCL to JSON. */
function oneOrList<Item>(item: v.GenericSchema<unknown, Item>) {
  const one = v.pipe(
    item,
    v.transform((value): Item[] => [value]),
  );
  return v.optional(
    v.lazy((input) => (Array.isArray(input) ? v.array(item) : one)),
    [],
  );
}

const FILE_CHECK_FIELDS = {
  ...CHECK_FIELDS,
  ID: TEXT,
  Args: list(STRING),
  Token: unsupported(STRING, "a check uses its service's token"),
};
const SERVICE_CHECK = v.pipe(
  strictFields(FILE_CHECK_FIELDS),
  v.transform((check) => ({ ...check, CheckID: check.ID || check.CheckID })),
);
const SEPARATE_CHECK = v.pipe(
  strictFields({ ...FILE_CHECK_FIELDS, ServiceID: TEXT }),
  v.transform((check) => ({ ...check, CheckID: check.ID || check.CheckID || check.Name })),
);
const SERVICE = strictFields({
  ...SERVICE_FIELDS,
  Namespace: v.pipe(TEXT, v.empty("is not supported in a file: set the agent's --namespace")),
  EnableTagOverride: v.pipe(
    FLAG,
    v.value(
      false,
      'is not supported, because catalog/register cannot change the tags: remove it, and move a role with a role check or `rollcall promote`',
    ),
  ),
  Name: TEXT,
  Token: TEXT,
  Check: oneOrList(SERVICE_CHECK),
  Checks: list(SERVICE_CHECK),
});
const FILE = strictFields({
  service: oneOrList(SERVICE),
  services: list(SERVICE),
  check: oneOrList(SEPARATE_CHECK),
  checks: list(SEPARATE_CHECK),
});

type FileCheck = v.InferOutput<typeof SERVICE_CHECK>;

export function parseConsulFile(text: string, host: string): ServiceEntry[] {
  const file = parseValue(FILE, parseJson(text));
  const services = [...file.service, ...file.services];
  const separateChecks = [...file.check, ...file.checks];
  const ids = services.map(({ ID, Name }) => ID || Name);
  const knownIds = new Set(ids);
  const checksByServiceId = Map.groupBy(separateChecks, ({ ServiceID }) => ServiceID);
  for (const { CheckID, ServiceID } of separateChecks) {
    if (CheckID === '') throw invalidArgument('a check outside a service needs an id or a name');
    if (ServiceID !== '' && !knownIds.has(ServiceID))
      throw invalidArgument(
        `check "${CheckID}": service_id "${ServiceID}" is not defined in this file: move the check to the file of its service`,
      );
  }
  const entries = services.map((service, i) =>
    withPosition(`service "${ids[i]}"`, () => {
      const { serviceId: id, spec, protocolData } = parseService(service, toLocalMachine(host));
      const checks = [
        ...listServiceChecks({
          ...service,
          Check: undefined,
          Checks: [...service.Check.filter((check) => !isZero(check)), ...service.Checks],
        }),
        ...(checksByServiceId.get(id) ?? []),
      ].map((check) => withPosition(`check "${check.CheckID}"`, () => parseFileCheck(check)));
      const entry = {
        id,
        service: { spec, checks, protocolData, token: service.Token || undefined },
      };
      requireValidService(entry);
      return entry;
    }),
  );
  const nodeEntries = separateChecks
    .filter(({ ServiceID }) => ServiceID === '')
    .map((check) => withPosition(`check "${check.CheckID}"`, () => parseNodeCheck(check, host)));
  return [...nodeEntries, ...entries];
}

function parseNodeCheck(check: FileCheck, host: string): ServiceEntry {
  const { serviceId: id, spec, protocolData } = toHostEntry(check.CheckID, toLocalMachine(host));
  const checks = [toNodeCheck(parseFileCheck(check))];
  const entry = { id, service: { spec, checks, protocolData, token: undefined } };
  requireValidService(entry);
  return entry;
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    // The rest of the message quotes the input, which may hold a token.
    const [, offset] = / at position (\d+)/.exec((error as Error).message) ?? [];
    const line = offset && `line ${text.slice(0, Number(offset)).split(/\r\n?|\n/).length}: `;
    throw invalidArgument(
      `${line ?? ''}is not valid JSON: look for a comment, a trailing comma or wrong quotes`,
    );
  }
}

function parseFileCheck(check: FileCheck): LocalCheck {
  if (check.Args.length === 0) return parseCheck(check, 'local');
  if (check.TTL > 0 || check.HTTP + check.TCP + check.GRPC !== '')
    throw invalidArgument('args cannot be combined with ttl, http, tcp or grpc: use two checks');
  const schedule = parseSchedule({ ...check, Timeout: check.Timeout || SCRIPT_TIMEOUT_MS_DEFAULT });
  const definition = { ttlMs: probeTtlMs(schedule), deregisterAfterMs: toDeregisterAfterMs(check) };
  const spec = toCheckSpec(check, 'custom', definition);
  return { ...spec, command: { ...schedule, args: check.Args } };
}
