/** The annotations that give a claim a policy. Each has, as YAML, the value of its key in a compose file. */
import { LEVEL_0_4, supports } from '../../../../base/feature-level.ts';
import { POLICY_ANNOTATIONS } from '../../../../model/kubernetes/claims.ts';
import type { ClaimPolicy } from '../../../../model/kubernetes/objects.ts';
import { readVolumePolicy } from '../../../compose/volume-policies.ts';
import { type MappingEntry, parseYaml } from '../../../compose/yaml/tree.ts';
import type { Field } from '../../field.ts';
import { annotationsOf, passOverAnnotation } from '../annotations.ts';
import { givenOf, nodeOf } from '../given.ts';

/** Each claim of a template gets a copy. */
const ANNOTATION_LENGTH_MAX = 4_096;

/** Reads all annotations of a claim or a claim template. */
export function readClaimPolicy(claim: Field, level = LEVEL_0_4): ClaimPolicy | undefined {
  const entries = new Map<string, MappingEntry>();
  for (const [name, field] of annotationsOf({ field: claim })) {
    if (!POLICY_ANNOTATIONS.has(name)) passOverAnnotation(name, field);
    else if (supports(level, 'claims')) entries.set(name, entryOf(field));
    else throw field.error(`a claim's policy needs feature level ${LEVEL_0_4}; upgrade all managers`);
  }
  const { mark, path, report } = claim;
  const node = { kind: 'mapping', tag: '', mark, entries } as const;
  const policy = readVolumePolicy('', node, `${path}.metadata.annotations`, report.warnings, 'swarmd.');
  if (policy === undefined) return undefined;
  const { source: _none, ...parts } = policy.value;
  return parts;
}

/** All its values have the line of the annotation. */
function entryOf(field: Field): MappingEntry {
  const { mark } = field;
  const text = field.text();
  const node = text.length > ANNOTATION_LENGTH_MAX ? null : parseYaml(field.place, text);
  if (node === null || text.includes('&'))
    throw field.error(`must be 1 to ${ANNOTATION_LENGTH_MAX} characters of YAML, without anchors (&)`);
  return { mark, value: nodeOf({ ...givenOf(node), file: mark.file, lines: mark.line }) };
}
