/**
 * The address of this host, as Consul's /v1/agent routes report it. Detecting it needs the cluster,
 * so the last result is stored for a restart during an outage.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { AddressDetector } from '../../client/registration/address/address-detector.js';
import { systemHostNetwork } from '../../client/registration/address/host-network.js';
import { writeFileAtomic } from '../../common/lib/fs/atomic-write.js';
import { PRIVATE_FILE_MODE } from '../../common/lib/fs/directories.js';
import type { AgentContext } from '../context.js';

/** Maximum time that a request waits for the detection. */
const DETECTION_TIMEOUT_MS = 1_000;

export class HostAddress {
  readonly #context: AgentContext;
  readonly #path: string;
  readonly #detector: AddressDetector;
  #address = '';
  /** False while the address comes from the file, because the routes may have changed since. */
  #isDetected = false;
  #detection: Promise<void> | undefined;

  private constructor(context: AgentContext) {
    const { client, settings } = context;
    this.#context = context;
    this.#path = join(settings.dataDir, 'address');
    this.#detector = new AddressDetector(async (options) => {
      const [status, members] = await Promise.all([
        client.status(options),
        client.members(options),
      ]);
      return { endpoint: status.endpoint, members: members.map(({ address }) => address) };
    }, systemHostNetwork);
  }

  /** Reads the stored address and starts the detection. An unreadable file is ignored. */
  static async load(context: AgentContext): Promise<HostAddress> {
    const hostAddress = new HostAddress(context);
    hostAddress.#address = await readFile(hostAddress.#path, 'utf8').catch(() => '');
    hostAddress.peek();
    return hostAddress;
  }

  /** Returns the address if it is known and still this host's. Starts a detection if one is due. */
  peek(): string | undefined {
    const { address } = this.#context.settings;
    if (address !== undefined) return address;
    const isLocal = this.#detector.isLocalAddress(this.#address);
    if (!isLocal || !this.#isDetected)
      this.#detection ??= this.#detect().finally(() => {
        this.#detection = undefined;
      });
    return isLocal ? this.#address : undefined;
  }

  /** Like `peek`, but waits for the detection if the address is not known. */
  async resolve(): Promise<string | undefined> {
    if (this.peek() === undefined) await this.#detection;
    return this.peek();
  }

  async #detect(): Promise<void> {
    const options = { timeoutMs: DETECTION_TIMEOUT_MS };
    const { address } = (await this.#detector.detect(undefined, options).catch(() => {})) ?? {};
    if (address === undefined) return;
    this.#isDetected = true;
    if (address === this.#address) return;
    this.#address = address;
    // No request waits for the disk.
    writeFileAtomic(this.#path, PRIVATE_FILE_MODE, (file) => file.writeFile(address)).catch(
      ({ message }: Error) =>
        this.#context.logger.error(
          { event: 'agent.state_write_failed' },
          `cannot store the address of this host in ${this.#path}: ${message}; free disk space, or check the permissions`,
        ),
    );
  }
}
