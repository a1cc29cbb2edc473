/**
 * Generates gRPC clients with the commands of docs/guides/without-sdk.md, and builds and runs programs
 * that use them: the guide's Java example, and the Python programs of test/support/programs/plain-grpc.
 */
import { type ChildProcess, type SpawnSyncOptions, spawn, spawnSync } from 'node:child_process';
import {
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { findPython } from './python.js';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const GUIDE = 'docs/guides/without-sdk.md';
const EXAMPLES_DIR = join(ROOT, 'docs/examples/without-sdk');
const OUTPUT_TIMEOUT_MS = 30_000;
/**
 * Timeout for compiling Go code. On first use, Go compiles its standard library and gRPC, which
 * takes about a minute on an idle machine.
 */
export const COMPILE_TIMEOUT_MS = 600_000;
/** The directories where Debian installs Go and Java libraries. */
const GO_LIBRARIES = '/usr/share/gocode';
const JARS_DIR = '/usr/share/java';
/**
 * Paths of the native library that gRPC needs for TLS on Debian's Java. Netty looks for it under a
 * different name than Debian uses.
 */
const TCNATIVE_PATHS = ['x86_64', 'aarch64'].map(
  (machine) => `/usr/lib/${machine}-linux-gnu/jni/libnetty-tcnative.so`,
);
const JAVA_LIBRARIES = [
  'grpc-api grpc-context grpc-core grpc-netty grpc-protobuf grpc-protobuf-lite grpc-stub',
  'netty-buffer netty-codec netty-codec-http netty-codec-http2 netty-codec-socks netty-common',
  'netty-handler netty-handler-proxy netty-resolver netty-transport netty-tcnative',
  'netty-transport-native-epoll netty-transport-native-unix-common',
  'protobuf guava perfmark-api opencensus-api gson geronimo-annotation-1.3-spec',
]
  .join(' ')
  .split(' ');

export interface CodeBlock {
  readonly language: string;
  /** The content, without the indentation of the fence. */
  readonly text: string;
  /** The last line before the block that is not blank. */
  readonly precedingLine: string;
}

/** Returns the fenced blocks that name a language, including those in lists and quotations. */
export function parseCodeBlocks(markdown: string): readonly CodeBlock[] {
  const blocks = markdown.matchAll(/^([ \t>]*)(`{3,}|~{3,})(\w+)[^\n]*\n(.*?)^\1\2$/gms);
  return [...blocks].map((match) => ({
    language: match[3]!,
    text: match[4]!.replace(new RegExp(`^${match[1]}`, 'gm'), ''),
    precedingLine: markdown.slice(0, match.index).trimEnd().split('\n').at(-1)!.trim(),
  }));
}

export function readCodeBlocks(document: string): readonly CodeBlock[] {
  return parseCodeBlocks(readFileSync(join(ROOT, document), 'utf8'));
}

/** Returns the code block whose first line is a comment that names the file. */
export function findProgram(blocks: readonly CodeBlock[], file: string): string {
  const block = blocks.find(({ text }) => /^(?:#|\/\/) (\S+):/.exec(text)?.[1] === file);
  if (block === undefined) throw new Error(`no program ${file} in the document`);
  return block.text;
}

/**
 * Returns the shell commands (the lines after `$`) of the console block that contains `substring`.
 */
export function findCommands(blocks: readonly CodeBlock[], substring: string): string {
  const block = blocks.find(
    ({ language, text }) => language === 'console' && text.includes(substring),
  );
  if (block === undefined) throw new Error(`no command with ${substring} in the document`);
  const lines = block.text.split('\n').filter((line) => line.startsWith('$ '));
  return lines
    .map((line) => line.slice(2))
    .filter((line) => !line.startsWith('pip '))
    .join('\n');
}

/**
 * Creates a temporary directory with a copy of the .proto files, as the guide's commands expect.
 */
export function createWorkDir(): string {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-languages-'));
  spawnSync('cp', ['-r', join(ROOT, 'proto'), dir]);
  return dir;
}

export function removeDir(dir: string): void {
  rmSync(dir, { recursive: true, force: true });
}

function copyExample(file: string, dir: string): void {
  cpSync(join(EXAMPLES_DIR, file), join(dir, file));
}

const findGuideCommands = (substring: string): string =>
  findCommands(readCodeBlocks(GUIDE), substring);

/** Runs a shell command, and throws with its stderr if it fails. */
export function runOrThrow(command: string, options: SpawnSyncOptions): void {
  const { status, stderr, error } = spawnSync('bash', ['-c', command], {
    ...options,
    encoding: 'utf8',
  });
  if (status !== 0) throw new Error(`${command}\nfailed: ${error?.message ?? stderr}`);
}

export const hasCommand = (command: string): boolean =>
  spawnSync('bash', ['-c', `command -v ${command}`], { stdio: 'ignore' }).status === 0;

/** Returns the missing Go tools and libraries, or undefined if all are installed. */
export function describeMissingGoTools(): string | undefined {
  const commands = ['go', 'protoc', 'protoc-gen-go', 'protoc-gen-go-grpc'].filter(
    (command) => !hasCommand(command),
  );
  // wire.go exists only in golang/protobuf 1.4 and later, which the generated code requires.
  const libraries = ['google.golang.org/grpc', 'github.com/golang/protobuf/proto/wire.go']
    .map((name) => join(GO_LIBRARIES, 'src', name))
    .filter((path) => !existsSync(path));
  const missing = [...commands, ...libraries];
  return missing.length === 0 ? undefined : missing.join(', ');
}

/** Returns the missing Java tools and libraries, or undefined if all are installed. */
export function describeMissingJavaTools(): string | undefined {
  const commands = ['javac', 'protoc', 'grpc_java_plugin'].filter(
    (command) => !hasCommand(command),
  );
  const jars = JAVA_LIBRARIES.map((name) => `${name}.jar`).filter(
    (name) => !existsSync(join(JARS_DIR, name)),
  );
  const missing = [...commands, ...jars];
  return missing.length === 0 ? undefined : missing.join(', ');
}

const JAVA_CLASS_PATH = ['.', ...JAVA_LIBRARIES.map((name) => join(JARS_DIR, `${name}.jar`))].join(
  ':',
);

export const describeMissingPythonTools = (): string | undefined =>
  findPython() === undefined ? 'Python with grpcio: python3-grpc-tools' : undefined;

/** How to start a built program from the guide. Its arguments are appended to `command`. */
export interface BuiltProgram {
  readonly command: readonly string[];
  readonly cwd: string;
}

export function buildPython(dir: string): BuiltProgram {
  const python = findPython()!;
  runOrThrow(findGuideCommands('grpc_tools').replace('python3', python), { cwd: dir });
  cpSync(join(ROOT, 'test/support/programs/plain-grpc'), dir, { recursive: true });
  return { command: [python, '-u', 'server.py'], cwd: dir };
}

/** Generates the Go client and compiles it. */
export function buildGoClient(dir: string): void {
  const cwd = join(dir, 'src/example.org/app');
  mkdirSync(cwd, { recursive: true });
  const generate = findGuideCommands('--go_out').replaceAll(' proto', ` ${join(dir, 'proto')}`);
  runOrThrow(generate, { cwd });
  const env = { ...process.env, GO111MODULE: 'off', GOPATH: `${dir}:${GO_LIBRARIES}` };
  runOrThrow('go build ./rollcallv1', { cwd, env });
}

export function describeMissingJavaTlsTools(): string | undefined {
  return (
    describeMissingJavaTools() ??
    (TCNATIVE_PATHS.some(existsSync) ? undefined : 'libnetty-tcnative-jni')
  );
}

export function buildJava(dir: string): BuiltProgram {
  const tls = TCNATIVE_PATHS.find(existsSync);
  if (tls !== undefined) copyFileSync(tls, join(dir, 'libnetty_tcnative.so'));
  copyExample('Register.java', dir);
  runOrThrow(findGuideCommands('--java_out'), { cwd: dir });
  runOrThrow(`javac -nowarn -cp ${JAVA_CLASS_PATH} Register.java`, { cwd: dir });
  const command = ['java', `-Djava.library.path=${dir}`, '-cp', JAVA_CLASS_PATH, 'Register'];
  return { command, cwd: dir };
}

/** A running program whose output can be waited for. */
export class Program {
  readonly child: ChildProcess;
  readonly ended: Promise<number | null>;
  #stdout = '';
  #stderr = '';
  readonly #waiters = new Set<() => void>();

  constructor(command: readonly string[], cwd: string, env: NodeJS.ProcessEnv = process.env) {
    const [file, ...args] = command as [string, ...string[]];
    this.child = spawn(file, args, { cwd, env, stdio: ['pipe', 'pipe', 'pipe'] });
    // Ignore write errors on stdin, because the program may already have exited.
    this.child.stdin!.on('error', () => {});
    this.ended = new Promise((resolve) => void this.child.once('close', resolve));
    this.child.stdout!.setEncoding('utf8').on('data', (text: string) => {
      this.#stdout += text;
      this.#wake();
    });
    this.child.stderr!.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr += text;
    });
    this.child.once('close', () => this.#wake());
  }

  get lines(): readonly string[] {
    return this.#stdout.split('\n').slice(0, -1);
  }

  get stderr(): string {
    return this.#stderr;
  }

  /** Waits for the first output line at or after index `from` that matches the pattern. */
  async until(pattern: RegExp, from = 0, timeoutMs = OUTPUT_TIMEOUT_MS): Promise<string> {
    const deadline = performance.now() + timeoutMs;
    for (;;) {
      const matchingLine = this.lines.slice(from).find((line) => pattern.test(line));
      if (matchingLine !== undefined) return matchingLine;
      if (this.child.exitCode !== null || performance.now() > deadline) {
        throw new Error(`${pattern} not seen:\n${this.#stdout}\n${this.#stderr}`);
      }
      await this.#waitForOutput();
    }
  }

  writeLine(line: string): void {
    this.child.stdin!.write(`${line}\n`);
  }

  async kill(): Promise<void> {
    this.child.kill('SIGKILL');
    await this.ended;
  }

  #waitForOutput(): Promise<void> {
    return new Promise((resolve) => {
      const done = (): void => {
        clearTimeout(timer);
        this.#waiters.delete(done);
        resolve();
      };
      const timer = setTimeout(done, 1_000);
      this.#waiters.add(done);
    });
  }

  #wake(): void {
    for (const done of this.#waiters) done();
  }
}
