/** Starts one member with every listener, for tests of how health reaches clients. */
import { beforeEach, onTestFinished, vi } from 'vitest';
import { createProgram } from '../../../src/cli/program.js';
import type { Client } from '../../../src/client/index.js';
import { startConsulServer } from '../../../src/protocols/consul/server.js';
import { startEurekaServer } from '../../../src/protocols/eureka/server.js';
import { startHttpServer } from '../../../src/protocols/http/server.js';
import { startZooKeeperServer } from '../../../src/protocols/zookeeper/server.js';
import { connect } from '../client/connect.js';
import { Harness } from './grpc/harness.js';

const LISTENERS = {
  http: startHttpServer,
  consul: startConsulServer,
  eureka: startEurekaServer,
  zookeeper: startZooKeeperServer,
};

export class HealthFixture {
  harness!: Harness;
  client!: Client;

  /**
   * Starts a new member for each test of the current file. Tests count log entries, and the sessions
   * of an earlier test would end at an unknown time.
   */
  constructor() {
    beforeEach(async () => {
      const extraListeners = Object.values(LISTENERS);
      this.harness = await Harness.start({ extraListeners, checkNetworks: '127.0.0.1' });
      this.client = connect(this.harness.address);
      onTestFinished(async () => {
        await this.client.close();
        await this.harness.stop();
      });
    });
  }

  address(listener: keyof typeof LISTENERS): string {
    const index = Object.keys(LISTENERS).indexOf(listener) + 1;
    return this.harness.member.protocolServers[index]!.address;
  }

  /** Sends a GET request, or a PUT request if there is a body. */
  async request(listener: 'http' | 'consul' | 'eureka', path: string, body?: object) {
    const headers = { accept: 'application/json' };
    const options = body && { method: 'PUT', body: JSON.stringify(body) };
    const response = await fetch(`http://${this.address(listener)}${path}`, {
      headers,
      ...options,
    });
    return { status: response.status, text: await response.text() };
  }

  /** Runs a CLI command line and returns its stdout and stderr combined. */
  async rollcall(line: string): Promise<string> {
    let printed = '';
    const spies = [process.stdout, process.stderr].map((stream) =>
      vi.spyOn(stream, 'write').mockImplementation((text, ...rest) => {
        printed += text;
        for (const callback of rest) if (typeof callback === 'function') callback();
        return true;
      }),
    );
    const args = [...line.split(' '), '--endpoints', this.harness.address];
    try {
      await (await createProgram(args)).parseAsync(args, { from: 'user' });
    } finally {
      for (const spy of spies) spy.mockRestore();
    }
    return printed;
  }
}
