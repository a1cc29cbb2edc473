/**
 * A grpc-js load balancing policy that dials only while a client still needs the connection. It
 * works around two connection leaks:
 *
 * - After a refused connection, grpc-js immediately queues a retry and runs it even if the client
 *   has been closed. That connection stays open until the server closes it. With this policy, a
 *   retry is requested only after the backoff, and only by a client that still needs it.
 * - grpc-js never cancels an unanswered connection attempt, as to a dead machine or, with TLS, a
 *   hung process. Such attempts kept programs alive for minutes after they had finished.
 */
import { isIP } from 'node:net';
import type { experimental } from '@grpc/grpc-js';
import { extractHost } from '../lib/net/address.js';

/**
 * The parts of grpc-js that this module uses. They may come from Rollcall's copy of the package or
 * from an application's.
 */
type GrpcJs = Pick<typeof import('@grpc/grpc-js'), 'experimental' | 'connectivityState'>;
type Subchannel = experimental.SubchannelInterface;
type Policy = experimental.LoadBalancer;

const POLICY_NAME = 'rollcall_while_wanted';
/**
 * The `grpc.service_config` value that selects this policy. The policy must be registered with the
 * client's copy of grpc-js.
 */
const SERVICE_CONFIG = JSON.stringify({ loadBalancingConfig: [{ [POLICY_NAME]: {} }] });

/**
 * The channel option for a `ConnectivityStateListener`, which the policy adds to the client's
 * subchannel. It learns why a connection attempt failed before the waiting calls fail.
 */
export const STATE_LISTENER_OPTION = 'rollcall.state_listener';

type SubchannelWrapperClass = new (subchannel: Subchannel) => Subchannel;
/**
 * One wrapper class per copy of grpc-js. The class is reused because every call passes through its
 * instances.
 */
const wrapperClasses = new WeakMap<GrpcJs['experimental'], SubchannelWrapperClass>();

/**
 * Wraps a subchannel for a load balancing policy so that it starts connecting only when idle, and
 * never queues a retry during backoff.
 */
export function withOnDemandDialing(grpc: GrpcJs, subchannel: Subchannel): Subchannel {
  const OnDemandSubchannel = wrapperClasses.get(grpc.experimental) ?? createWrapperClass(grpc);
  wrapperClasses.set(grpc.experimental, OnDemandSubchannel);
  return new OnDemandSubchannel(subchannel);
}

function createWrapperClass({ connectivityState, experimental }: GrpcJs): SubchannelWrapperClass {
  return class extends experimental.BaseSubchannelWrapper {
    override startConnecting(): void {
      if (this.getConnectivityState() === connectivityState.IDLE) super.startConnecting();
    }
  };
}

/**
 * Tracks the connection attempts of one subchannel, so that they can be aborted. It is
 * reference-counted, because a client briefly holds the subchannel twice when it re-resolves its
 * address.
 */
class ConnectAttempts {
  /**
   * The address object that grpc-js passes to `net.connect`. Setting its `signal` makes the attempt
   * abortable.
   */
  readonly #address: { signal?: AbortSignal };
  #currentAttempt = new AbortController();
  #refCount = 0;

  constructor(address: object) {
    this.#address = address;
  }

  begin(): void {
    this.#currentAttempt = new AbortController();
    this.#address.signal = this.#currentAttempt.signal;
  }

  retain(): void {
    this.#refCount++;
  }

  /**
   * Drops a reference, and aborts the attempt if it was the last one and the subchannel is still
   * connecting. An established connection is left to grpc-js, which lets its calls finish first.
   */
  release(isConnecting: boolean): void {
    if (--this.#refCount === 0 && isConnecting) this.#currentAttempt.abort();
  }
}

type CreateSubchannel = experimental.ChannelControlHelper['createSubchannel'];

/**
 * Returns a decorator for `createSubchannel` whose subchannels abort their pending connection
 * attempt when they are released. Call it once per copy of grpc-js, because a new class for each
 * client would keep V8 from optimizing calls through it.
 */
function createAbortableDecorator({
  connectivityState,
  experimental,
}: GrpcJs): (create: CreateSubchannel) => CreateSubchannel {
  class AbortableSubchannel extends experimental.BaseSubchannelWrapper {
    readonly #attempts: ConnectAttempts;

    constructor(subchannel: Subchannel, attempts: ConnectAttempts) {
      super(subchannel);
      this.#attempts = attempts;
    }

    override startConnecting(): void {
      this.#attempts.begin();
      super.startConnecting();
    }

    override ref(): void {
      this.#attempts.retain();
      super.ref();
    }

    override unref(): void {
      this.#attempts.release(this.getConnectivityState() === connectivityState.CONNECTING);
      super.unref();
    }
  }
  return (create) => (originalAddress, options) => {
    const address = { ...originalAddress };
    const subchannel = create(address, options);
    const realSubchannel = subchannel.getRealSubchannel();
    const attempts = attemptsBySubchannel.get(realSubchannel) ?? new ConnectAttempts(address);
    attemptsBySubchannel.set(realSubchannel, attempts);
    return new AbortableSubchannel(subchannel, attempts);
  };
}

const attemptsBySubchannel = new WeakMap<object, ConnectAttempts>();
const registeredCopies = new WeakSet<GrpcJs['experimental']>();

/**
 * Returns the channel options that select this dial policy for a single-connection client.
 * Registers the policy on first use.
 */
export function getOnDemandDialOptions(grpc: GrpcJs): { readonly 'grpc.service_config': string } {
  if (!registeredCopies.has(grpc.experimental)) registerPolicy(grpc);
  registeredCopies.add(grpc.experimental);
  return { 'grpc.service_config': SERVICE_CONFIG };
}

/**
 * Registers the policy with a copy of grpc-js. Apart from dialing, it behaves like the default
 * `pick_first` policy.
 */
function registerPolicy(grpc: GrpcJs): void {
  const { experimental } = grpc;
  const pickFirstConfig = experimental.parseLoadBalancingConfig({ pick_first: {} });
  const withAbort = createAbortableDecorator(grpc);
  class OnDemandDialPolicy extends experimental.ChildLoadBalancerHandler {
    constructor(channel: experimental.ChannelControlHelper) {
      const create = withAbort((...args) => channel.createSubchannel(...args));
      const createSubchannel: CreateSubchannel = (address, options) => {
        const subchannel = withOnDemandDialing(grpc, create(address, options));
        const listener = options[STATE_LISTENER_OPTION];
        if (listener !== undefined) subchannel.addConnectivityStateListener(listener);
        return subchannel;
      };
      super(experimental.createChildChannelControlHelper(channel, { createSubchannel }));
    }

    override updateAddressList(...[list, , ...rest]: Parameters<Policy['updateAddressList']>) {
      return super.updateAddressList(list, pickFirstConfig, ...rest);
    }
  }
  class PolicyConfig implements experimental.TypedLoadBalancingConfig {
    getLoadBalancerName(): string {
      return POLICY_NAME;
    }
    toJsonObject(): object {
      return { [POLICY_NAME]: {} };
    }
    static createFromJson(): PolicyConfig {
      return new PolicyConfig();
    }
  }
  experimental.registerLoadBalancerType(POLICY_NAME, OnDemandDialPolicy, PolicyConfig);
}

/**
 * Returns the grpc-js target for HOST:PORT. It always has a scheme, because grpc-js would read a
 * host name such as `rollcall` or `unix` as one. An IP address needs no DNS resolver.
 */
export function toGrpcTarget(endpoint: string): string {
  const ipVersion = isIP(extractHost(endpoint));
  return `${ipVersion === 0 ? 'dns' : `ipv${ipVersion}`}:${endpoint}`;
}
