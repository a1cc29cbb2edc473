/**
 * Formats the actor of an audit entry, which combines the name that the client gave with its
 * authenticated identity.
 */

/**
 * Returns a short actor name: "ann" for "token:ann", and "root@vm" for "root@vm as ip:10.0.0.1".
 */
export function formatActor(actor: string): string {
  return actor.replace(/ as ip:\S+$/, '').replace(/^(token|ip):/, '');
}
