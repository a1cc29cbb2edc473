/** The cluster versions (`cluster-version.ts`) at which access control has changed. */

/** The cluster version from which members can enforce access control without an administrator. */
export const INITIAL_ENFORCEMENT_VERSION = 14;

/** The cluster version from which a client without an identity cannot declare one as its name. */
export const ANONYMOUS_ACTOR_VERSION = 14;

/** The cluster version from which a Consul registration stays when its token expires. */
export const OUTLASTS_EXPIRY_VERSION = 14;

/** The cluster version from which the role bindings of an issuer are removed with it. */
export const ISSUER_BINDINGS_VERSION = 14;

/** The cluster version from which a session can have a delegator that its label does not encode. */
export const DELEGATOR_VERSION = 15;
