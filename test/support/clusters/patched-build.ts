/**
 * Creates a copy of the built CLI with individual lines patched. Tests use it to run members with
 * different limits, so that what takes minutes in production takes moments, or to simulate a newer
 * build. Loader hooks would avoid the copy, but they resolve each module on another thread, which
 * delays member startup by many seconds on a busy machine.
 */
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { MAX_SUPPORTED_VERSION } from '../../../src/common/model/cluster-version.js';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));

export interface SourcePatch {
  /** Path of the file to patch, relative to dist/. */
  readonly file: string;
  /** Pattern of the text to replace. It must match. */
  readonly line: RegExp;
  readonly replacement: string;
}

/** Returns the path, relative to dist/, of the `limits.js` that defines the limit. */
function findLimitsFile(name: string): string {
  const dist = join(ROOT, 'dist');
  const file = readdirSync(dist, { recursive: true, encoding: 'utf8' })
    .filter((path) => basename(path) === 'limits.js')
    .find((path) => readFileSync(join(dist, path), 'utf8').includes(`export const ${name} = `));
  if (file === undefined) throw new Error(`no limits.js under dist/ defines ${name}`);
  return file;
}

/** Returns patches that replace production limits with the given values. */
export function overrideLimits(limits: Readonly<Record<string, number>>): SourcePatch[] {
  return Object.entries(limits).map(([name, value]) => ({
    file: findLimitsFile(name),
    line: new RegExp(`export const ${name} = [^;]+;`),
    replacement: `export const ${name} = ${value};`,
  }));
}

/**
 * Returns patches that simulate a future build, which supports one more cluster version,
 * introduces quotas in that version, and extends the peer protocol.
 */
export function newerBuildPatches(): SourcePatch[] {
  const file = 'common/model/cluster-version.js';
  return [
    {
      file,
      line: /export const MAX_SUPPORTED_VERSION = [^;]+;/,
      replacement: `export const MAX_SUPPORTED_VERSION = ${MAX_SUPPORTED_VERSION + 1};`,
    },
    {
      file,
      line: /const COMMAND_MIN_VERSIONS = \{/,
      replacement: `const COMMAND_MIN_VERSIONS = { setQuota: ${MAX_SUPPORTED_VERSION + 1},`,
    },
    ...newerPeerProtocolPatches(),
  ];
}

/** What the newer build prints the first time that it receives each addition from a peer. */
export const PEER_ADDITIONS = ['added status field', 'added heartbeat field', 'added message type'];

/**
 * Returns patches that follow CONTRIBUTING.md to add a status field, a heartbeat field, a message
 * type that accompanies every status, and a peer protocol version.
 */
function newerPeerProtocolPatches(): SourcePatch[] {
  const [status, heartbeat, message] = PEER_ADDITIONS.map((name) => `added('${name}')`);
  const definitions = `
    function added(name) {
      let isReported = false;
      const field = trailing(COUNT);
      const read = (reader) => {
        if (field.read(reader) !== 300 || isReported) return;
        isReported = true;
        console.error(name);
      };
      return { write: (writer) => field.write(writer, 300), read };
    }
    function extend(base, field) {
      return {
        write: (writer, message) => void [base.write(writer, message), field.write(writer)],
        read: (reader) => [base.read(reader), field.read(reader)][0],
      };
    }`;
  const codec = (line: RegExp, replacement: string) => {
    return { file: 'common/codec/peer-messages.js', line, replacement };
  };
  return [
    codec(/const PEER_PROTOCOL_VERSION = \d+/, '$& + 1'),
    codec(/^ +status: \{$[\s\S]*?(?=^ {4}\},$)/m, `$& added: ${status},`),
    codec(/heartbeat: HEARTBEAT,/, `heartbeat: extend(HEARTBEAT, ${heartbeat}),`),
    codec(/^const PEER_MESSAGE = [\s\S]*?(?=^\}\);$)/m, `$& added: { added: ${message} },`),
    codec(/$/, definitions),
    {
      file: 'server/transport/transport.js',
      line: /function encodePayloads\(messages\) \{/,
      replacement: `$& messages = messages.flatMap((it) => it.type === 'status' ? [it, { type: 'added' }] : it);`,
    },
    {
      file: 'server/member/member-core.js',
      line: /case 'membershipResponse':/,
      replacement: `case 'added': return; $&`,
    },
  ];
}

/** Returns patches that simulate an older build, which lacks the Diagnose RPC. */
export function olderBuildPatches(): SourcePatch[] {
  return [
    { file: 'common/gen/version.js', line: /VERSION = '[^']+'/, replacement: "VERSION = '0.0.9'" },
    {
      file: 'protocols/api/member-operations.js',
      line: /^ +Diagnose: {$/m,
      replacement: 'NotYet: {',
    },
  ];
}

/**
 * Selects the unbundled modules for the copy. The bundled CLI cannot be patched, because its code
 * no longer matches the source lines.
 */
function isUnbundledModule(path: string): boolean {
  return !/\.(map|d\.ts)$/.test(path) && path !== join(ROOT, 'dist', 'command');
}

/**
 * Creates the patched copy in `dir`, unless it already exists, and returns the path of its main
 * module.
 */
export function createPatchedBuild(dir: string, patches: readonly SourcePatch[]): string {
  const dist = join(dir, 'dist');
  const main = join(dist, 'cli', 'main.js');
  if (existsSync(dir)) return main;
  mkdirSync(dir);
  cpSync(join(ROOT, 'dist'), dist, { recursive: true, filter: isUnbundledModule });
  cpSync(join(ROOT, 'package.json'), join(dir, 'package.json'));
  symlinkSync(join(ROOT, 'node_modules'), join(dir, 'node_modules'));
  for (const { file, line, replacement } of patches) {
    const source = readFileSync(join(dist, file), 'utf8');
    if (!line.test(source)) throw new Error(`patch pattern ${line} does not match in ${file}`);
    writeFileSync(join(dist, file), source.replace(line, replacement));
  }
  return main;
}
