/** A scripted LRS client with its own connection. */
import { Client, type ClientDuplexStream, credentials } from '@grpc/grpc-js';
import { onTestFinished } from 'vitest';
import type { LoadStatsRequest, LoadStatsResponse } from '../../../../src/common/gen/xds.js';
import type { Outgoing } from '../../../../src/common/rpc/message-types.js';
import { LRS_SERVICE } from '../../../../src/protocols/xds/schema.js';
import { MessageQueue } from '../grpc/harness.js';

/** The successful and the failed calls, by instance ID. */
type Counts = Readonly<Record<string, readonly [number, number]>>;

export class LrsClient {
  readonly responses: MessageQueue<LoadStatsResponse>;
  readonly #call: ClientDuplexStream<Buffer | Outgoing<LoadStatsRequest>, LoadStatsResponse>;

  /** Sends the first request. The client is closed when the current test ends. */
  constructor(address: string, token?: string) {
    const { path, requestSerialize, responseDeserialize } = LRS_SERVICE.StreamLoadStats;
    const options = { 'grpc.use_local_subchannel_pool': 1 };
    const client = new Client(address, credentials.createInsecure(), options);
    this.#call = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);
    this.responses = new MessageQueue(this.#call as never);
    const fields = token === undefined ? {} : { token: { stringValue: token } };
    this.#call.write({ node: { id: 'test', metadata: { fields } } });
    onTestFinished(() => {
      this.#call.cancel();
      client.close();
    });
  }

  /** Sends one report, with the counts of each cluster. */
  report(clusters: Readonly<Record<string, Counts>>): this {
    const clusterStats = Object.entries(clusters).map(([clusterName, counts]) => ({
      clusterName,
      upstreamLocalityStats: Object.entries(counts).map(([subZone, [ok, failed]]) => ({
        locality: { subZone },
        totalSuccessfulRequests: ok,
        totalErrorRequests: failed,
      })),
    }));
    this.#call.write({ clusterStats });
    return this;
  }
}
