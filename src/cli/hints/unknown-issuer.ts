/** Warns of a role binding with an unknown issuer. This is no error: the issuer may be added later. */
import { findSimilarNames, formatDidYouMean } from '../../common/lib/did-you-mean.js';
import { findIssuerName } from '../../common/model/access.js';
import { note } from '../output.js';

/** `issuers` must name every issuer of the cluster. Only the default namespace can list them. */
export function warnOfUnknownIssuer(identity: string, issuers: readonly string[]): void {
  const issuer = findIssuerName(identity);
  if (issuer === undefined || issuer.endsWith('*') || issuers.includes(issuer)) return;
  const suggestion = formatDidYouMean(findSimilarNames(issuer, new Set(issuers)));
  note(`the roles of ${identity} have no effect until you add the issuer "${issuer}"${suggestion}`);
}
