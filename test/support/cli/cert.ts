import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, vi } from 'vitest';
import { createProgram } from '../../../src/cli/program.js';
import { CertificateDir } from '../security/credentials.js';

/** Call at the top level of a test file. Creates a CA and the certificate of member r1. */
export function setUpCertCommand() {
  const folder = new CertificateDir();
  const dir = join(folder.path, 'certs');
  const pathOf = (name: string) => join(dir, name);
  const textOf = (name: string) => readFileSync(pathOf(name), 'utf8');

  /** Runs `rollcall cert` with the given arguments and returns its output. */
  async function cert(...args: string[]): Promise<string> {
    let output = '';
    const captureOutput = (text: unknown) => {
      output += text;
      return true;
    };
    const spies = [process.stdout, process.stderr].map((stream) =>
      vi.spyOn(stream, 'write').mockImplementation(captureOutput),
    );
    const argv = ['cert', ...args, ...(args[0] === 'show' ? [] : ['--dir', dir])];
    try {
      await (await createProgram(argv)).parseAsync(argv, { from: 'user' });
    } finally {
      for (const spy of spies) spy.mockRestore();
    }
    return output;
  }

  beforeAll(async () => {
    await cert('init', '--cluster', 'demo');
    await cert('member', 'r1', '--host', 'r1.example', '--host', '10.0.0.1', '--host', 'fd00::1');
  });
  afterAll(() => folder[Symbol.dispose]());
  return { folder, dir, pathOf, textOf, cert };
}
