/**
 * Tests that Python's `requests` and sseclient-py deliver a server-sent event when it arrives, not
 * when later bytes have filled their read buffer.
 */
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { recordMeasurement, summarizeDurations } from '../../support/fault-injection/drill.js';
import { installPython } from '../../support/system/install.js';
import { createWorkDir, Program, removeDir } from '../../support/system/languages.js';

const PROGRAM = fileURLToPath(new URL('../../support/programs/reads-events.py', import.meta.url));
const PACKAGES = [
  'requests==2.34.2',
  'sseclient-py==2.1.2',
  'urllib3==2.8.1',
  'certifi==2026.10.19.post1',
  'charset-normalizer==3.5.3',
  'idna==3.22',
];
/**
 * Interval of the stream's keep-alive comments. A client that delivers an event only after the next
 * keep-alive is late.
 */
const KEEP_ALIVE_MS = 5_000;
const CHANGES = 5;

test("Python's requests and sseclient-py deliver each server-sent event without waiting for the next keep-alive", async (context) => {
  const dir = createWorkDir();
  onTestFinished(() => removeDir(dir));
  const { env, missing } = await installPython(dir, PACKAGES);
  if (missing !== undefined) return context.skip(missing);
  const cluster = await ProcessCluster.start();
  const client = connect(cluster.endpoints);
  onTestFinished(() => client.close());
  const url = `http://${cluster.members[0]!.httpAddress}/api/v1/services/web`;
  let port = 8_000;
  for (const reader of ['requests', 'sseclient']) {
    const program = new Program(['python3', PROGRAM, reader, url], dir, env);
    onTestFinished(() => program.kill());
    await program.until(/"instances"/);
    const delays: number[] = [];
    for (let i = 0; i < CHANGES; i++) {
      await client.register('web', { address: '127.0.0.1', port: ++port });
      const startMs = performance.now();
      await program.until(new RegExp(`"JOIN".*"port":${port}`));
      delays.push(performance.now() - startMs);
    }
    recordMeasurement(`${reader}: a change is delivered after`, summarizeDurations(delays));
    expect(Math.max(...delays)).toBeLessThan(KEEP_ALIVE_MS);
  }
}, 180_000);
