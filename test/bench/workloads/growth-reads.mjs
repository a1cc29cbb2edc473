/**
 * The reads of the `growth` workload. Every GET route, view and command of the product's tables
 * needs a case or an exemption here. In a case, SESSION is a session's ID, and UNIQUE differs in
 * every request, which bypasses caches that expire by time.
 */
import { createProgram } from '../../../dist/cli/program.js';
import { CheckAllowlist } from '../../../dist/common/health/allowlist.js';
import { createConsulApi } from '../../../dist/protocols/consul/server.js';
import { EUREKA_API } from '../../../dist/protocols/eureka/server.js';
import { ROUTES } from '../../../dist/protocols/http/routes/route-table.js';
import { VIEW_NAMES } from '../../../dist/protocols/http/ui/view-cache.js';

const HOST = '10.1.0.0';
const split = (text) => text.split(/,\s*/);

/** The values of the parameters in routes. */
const PARAMETERS = {
  service: 's0',
  name: 's0',
  app: 's0',
  address: 's0',
  id: 'local',
  node: HOST,
  state: 'any',
  session: 'SESSION',
};

/** The routes for which `PARAMETERS` does not suffice. */
const ROUTE_CASES = {
  '/hosts': ['/hosts', `/hosts?host=${HOST}`],
  '/nodes/{path}': ['/nodes/kv/key', '/nodes/services?list=true&recursive=true'],
  '/eureka/apps/:app/:id': ['/eureka/apps/s0/i-0'],
  '/eureka/instances/:id': ['/eureka/instances/i-0'],
  '/v1/kv/*': ['/v1/kv/?recurse'],
  '/v1/session/info/:name?': ['/v1/session/info/00000000-0000-0000-0000-000000000000'],
};

/** The query strings of each view. */
const VIEW_CASES = {
  overview: [''],
  services: [''],
  service: ['name=s0&graphs=true', 'name=s0&links=true'],
  hosts: ['', 'find=absent'],
  host: [`name=${HOST}`],
  locks: ['', 'find=absent'],
  lock: ['path=/locks/absent'],
  tree: ['', 'path=/services&find=UNIQUE'],
  events: [''],
  cluster: [''],
  docs: [''],
  find: ['text=absent-UNIQUE'],
};

const PLAIN_COMMANDS = `status, doctor, holders, traffic, members list, services list, services subscribers,
  hosts list, regions list, events list, events audit, events slow, quota list, namespaces list,
  access list, access mode, tree du, tree quota list, export`;

/** The arguments of each command. */
const COMMAND_CASES = {
  ...Object.fromEntries(split(PLAIN_COMMANDS).map((name) => [name, ['']])),
  'services show': ['s0'],
  instances: ['s0'],
  why: ['s0', 's0/i-0'],
  wait: ['s0'],
  url: ['s0'],
  split: ['s0'],
  drain: [`--host ${HOST} --dry-run`],
  'sessions list': ['', '--service s0'],
  'sessions show': ['SESSION'],
  'access explain': ['anonymous read s0'],
  'tree list': ['/ --recursive'],
  'tree get': ['/kv/key'],
  'tree history': ['/config'],
  'tree diff': ['/config'],
  'tree acl': ['/kv/key'],
  'tree export': ['/services/s0'],
  'backup save': ['-'],
  __complete: ['instances s'],
};

/** The commands without a case, by reason. */
const EXEMPTIONS = {
  'is a write': `apply, members add, members promote, members remove, members transfer-leader,
    members voters, services set, hosts remove, regions add, regions remove, register, lock,
    rollout start, rollout pause, rollout resume, rollout undo, undrain, promote, upgrade,
    deregister, sessions remove, quota set, quota remove, namespaces create, namespaces remove,
    access role set, access role remove, access grant, access revoke, access token create,
    access token remove, access issuer set, access issuer remove, tree set, tree create,
    tree remove, tree restore, tree quota set, tree quota remove, tree import, mirror confirm`,
  'reads nothing from the catalog': `agent reload, agent leave, agent check, config check,
    cert init, cert member, cert client, cert show, contexts add, contexts list, contexts remove,
    xds bootstrap, backup show, backup check, backup restore, recover, completion, version,
    login, logout`,
  'needs a rollout, and reads only its service': 'rollout show',
  'runs a server or generates load':
    'serve, dev, ui, agent, mirror, bench performance, bench load, bench stress',
  'subscribes, which `fanout` and `deploy` measure':
    'watch, call, render, rollout wait, tree watch',
};

const program = await createProgram([]);

function requireCase(cases, key, subject) {
  if (Object.hasOwn(cases, key)) return cases[key];
  throw new Error(`${subject} has no case: add one, or an exemption, to growth-reads.mjs`);
}

function listPaths(routes) {
  const fill = (path) =>
    path.replace(/:(\w+)(?:\{\.\+\}|\?)?|\{(\w+)\}|\*/g, (all, first, second) =>
      requireCase(PARAMETERS, first ?? second ?? all, `the route ${path}`),
    );
  return routes
    .filter(({ verb }) => verb === 'GET')
    .flatMap(({ path }) => ROUTE_CASES[path] ?? fill(path));
}

/** Returns the names of the commands that have an action, which Commander does not expose. */
function listCommands({ commands }) {
  return commands.flatMap((command) => [
    ...(command._actionHandler ? [command.name()] : []),
    ...listCommands(command).map((name) => `${command.name()} ${name}`),
  ]);
}

function listCommandLines() {
  const names = listCommands(program);
  const exempt = Object.values(EXEMPTIONS).flatMap(split);
  const unknown = [...exempt, ...Object.keys(COMMAND_CASES)].find((name) => !names.includes(name));
  if (unknown) throw new Error(`${unknown} is not a command: remove it from growth-reads.mjs`);
  return names
    .filter((name) => !exempt.includes(name))
    .flatMap((name) =>
      requireCase(COMMAND_CASES, name, `the command ${name}`).map((args) =>
        `${name} ${args}`.trim(),
      ),
    );
}

/** Returns all reads, grouped by table. Throws if an entry of a table has no case. */
export function listReads() {
  const consul = createConsulApi({ allowlist: new CheckAllowlist(undefined), trustedProxies: [] });
  const targets = {
    metrics: ['/metrics'],
    REST: listPaths(ROUTES),
    UI: VIEW_NAMES.flatMap((name) =>
      requireCase(VIEW_CASES, name, `the view ${name}`).map((query) => `${name}?${query}`),
    ),
    Consul: listPaths(consul.routes),
    // The routes below /eureka/v2 are exempt, because they have the same handlers.
    Eureka: listPaths(
      EUREKA_API.routes.filter(
        ({ handle }, i, all) => all.findIndex((other) => other.handle === handle) === i,
      ),
    ),
    DNS: ['A s0.service.consul', 'SRV s0.service.consul', 'A absent.service.consul'],
    CLI: listCommandLines(),
  };
  return Object.entries(targets).flatMap(([table, list]) =>
    list.map((target) => ({ table, target, label: `${table} ${target}` })),
  );
}
