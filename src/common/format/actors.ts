/** Formats the actor of an audit entry for use in a sentence. */

/** An actor that declared no name is stored as "as token:ci", and is shown as "token:ci". */
export function describeActor(actor: string): string {
  return actor.replace(/^as /, '');
}
