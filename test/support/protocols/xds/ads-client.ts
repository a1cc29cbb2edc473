/** A scripted ADS client with its own connection. It sends no ACKs unless a test does. */
import {
  type ChannelCredentials,
  Client,
  type ClientDuplexStream,
  credentials,
  Metadata,
} from '@grpc/grpc-js';
import { onTestFinished } from 'vitest';
import type { DiscoveryRequest, DiscoveryResponse, Node } from '../../../../src/common/gen/xds.js';
import type { Outgoing } from '../../../../src/common/rpc/message-types.js';
import { ADS_SERVICE, TYPE_URLS, xdsCodec } from '../../../../src/protocols/xds/schema.js';
import { MessageQueue } from '../grpc/harness.js';

type Request = Outgoing<DiscoveryRequest>;

export interface AdsClientOptions {
  readonly node?: Outgoing<Node>;
  readonly authorization?: string;
  readonly tls?: ChannelCredentials;
}

export class AdsClient {
  readonly responses: MessageQueue<DiscoveryResponse>;
  readonly #call: ClientDuplexStream<Buffer | Request, DiscoveryResponse>;
  #node: Outgoing<Node> | undefined;

  /** The client is closed when the current test ends. */
  constructor(
    address: string,
    { node = { id: 'test' }, authorization, tls }: AdsClientOptions = {},
  ) {
    const { path, requestSerialize, responseDeserialize } = ADS_SERVICE.StreamAggregatedResources;
    const options = { 'grpc.use_local_subchannel_pool': 1 };
    const client = new Client(address, tls ?? credentials.createInsecure(), options);
    const headers = new Metadata();
    if (authorization !== undefined) headers.set('authorization', authorization);
    this.#call = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, headers);
    this.#node = node;
    this.responses = new MessageQueue(this.#call as never);
    onTestFinished(() => {
      this.#call.cancel();
      client.close();
    });
  }

  send(request: Buffer | Request): this {
    this.#call.write(Buffer.isBuffer(request) ? request : { ...request, node: this.#node });
    this.#node = undefined;
    return this;
  }

  request(type: keyof typeof TYPE_URLS, resourceNames: string[], fields: Request = {}): this {
    return this.send({ ...fields, typeUrl: TYPE_URLS[type], resourceNames });
  }

  /** Returns the names in the next response, which must have clusters. */
  async nextClusters(): Promise<string[]> {
    const { typeUrl, resources } = await this.responses.next();
    if (typeUrl !== TYPE_URLS.cluster) throw new Error(`unexpected response: ${typeUrl}`);
    return resources.map(({ value }) => xdsCodec('Cluster').decode(value).name);
  }

  /** Returns the next response, which must be an assignment, with the IDs of its instances. */
  async nextAssignment() {
    const { typeUrl, resources, versionInfo, nonce } = await this.responses.next();
    if (typeUrl !== TYPE_URLS.assignment) throw new Error(`unexpected response: ${typeUrl}`);
    const assignment = xdsCodec('ClusterLoadAssignment').decode(resources[0]!.value);
    const ids = assignment.endpoints.map(({ locality }) => locality!.subZone);
    return { name: assignment.clusterName, ids, versionInfo, nonce };
  }
}
