/** Warns of a role binding whose issuer does not exist. It is valid: the issuer may be added later. */
import { findSimilarNames, formatDidYouMean } from '../../common/lib/did-you-mean.js';
import { findIssuerName } from '../../common/model/access.js';
import { note } from '../output.js';

/** `issuers` has the names of all issuers, which only a command in the default namespace can list. */
export function warnOfUnknownIssuer(identity: string, issuers: readonly string[]): void {
  const issuer = findIssuerName(identity);
  if (issuer === undefined || issuer.endsWith('*') || issuers.includes(issuer)) return;
  const suggestion = formatDidYouMean(findSimilarNames(issuer, new Set(issuers)));
  note(`the roles of ${identity} have no effect until you add the issuer "${issuer}"${suggestion}`);
}
