/**
 * Runs Python gRPC clients, if a Python with grpcio and its code generator is installed. Python
 * represents all languages that have gRPC but no Rollcall SDK.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const PYTHON_CANDIDATES = ['/usr/bin/python3', 'python3'];
const PROTO_DIR = fileURLToPath(new URL('../../../proto', import.meta.url));
const CLIENT_SCRIPT = fileURLToPath(new URL('../programs/grpc_client.py', import.meta.url));
const TIMEOUT_MS = 20_000;

export function findPython(): string | undefined {
  const hasGrpc = (python: string) =>
    spawnSync(python, ['-c', 'import grpc, grpc_tools'], { stdio: 'ignore' }).status === 0;
  return PYTHON_CANDIDATES.find(hasGrpc);
}

/** Generates the Python stubs and runs client programs against a member. */
export class Python {
  readonly #python: string;
  readonly #generatedDir = mkdtempSync(join(tmpdir(), 'rollcall-python-'));
  readonly #running = new Set<PythonProgram>();

  constructor(python: string) {
    this.#python = python;
    const publicDir = join(PROTO_DIR, 'rollcall', 'v1');
    const files = readdirSync(publicDir).map((name) => join(publicDir, name));
    const outputs = [
      `--python_out=${this.#generatedDir}`,
      `--grpc_python_out=${this.#generatedDir}`,
    ];
    const args = ['-m', 'grpc_tools.protoc', `-I${PROTO_DIR}`, ...outputs, ...files];
    const { status, stderr } = spawnSync(python, args, { encoding: 'utf8' });
    if (status !== 0) throw new Error(`protobuf code generation failed: ${stderr}`);
  }

  start(endpoint: string, ...command: string[]): PythonProgram {
    const args = [CLIENT_SCRIPT, this.#generatedDir, endpoint, ...command];
    const env = { ...process.env, PYTHONDONTWRITEBYTECODE: '1' };
    const stdio = ['ignore', 'pipe', 'pipe'] as const;
    const program = new PythonProgram(spawn(this.#python, args, { env, stdio: [...stdio] }));
    this.#running.add(program);
    return program;
  }

  async close(): Promise<void> {
    for (const { child } of this.#running) child.kill('SIGKILL');
    await Promise.all([...this.#running].map(({ ended }) => ended));
    rmSync(this.#generatedDir, { recursive: true, force: true });
  }
}

export type JsonLine = Readonly<Record<string, unknown>>;

export class PythonProgram {
  readonly child: ChildProcess;
  readonly ended: Promise<number | null>;
  readonly lines: JsonLine[] = [];
  #partialLine = '';
  #stderr = '';
  #wake: (() => void) | undefined;

  constructor(child: ChildProcess) {
    this.child = child;
    this.ended = new Promise((resolve) => void child.once('close', resolve));
    child.stdout!.setEncoding('utf8').on('data', (text: string) => this.#onStdout(text));
    child.stderr!.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr += text;
    });
    child.once('close', () => this.#wake?.());
  }

  /** Waits for the first output line that matches, including lines that were already printed. */
  async waitForLine(predicate: (line: JsonLine) => boolean): Promise<JsonLine> {
    const deadline = performance.now() + TIMEOUT_MS;
    for (;;) {
      const match = this.lines.find(predicate);
      if (match !== undefined) return match;
      const shouldGiveUp = this.child.exitCode !== null || performance.now() > deadline;
      if (shouldGiveUp)
        throw new Error(
          `no matching line in the output: ${JSON.stringify(this.lines)} ${this.#stderr}`,
        );
      await this.#waitForOutput();
    }
  }

  #waitForOutput(): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, 1_000);
      this.#wake = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  #onStdout(text: string): void {
    const lines = (this.#partialLine + text).split('\n');
    this.#partialLine = lines.pop()!;
    for (const line of lines) this.lines.push(JSON.parse(line) as JsonLine);
    this.#wake?.();
  }
}
