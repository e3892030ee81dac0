/**
 * The CLI of 0.2.0 ignores the policies in a compose file, which must not end backups. Its definitions have origins, but
 * none of volumes.
 */
import type { ServiceSpec } from '../../model/spec.ts';
import type { StackDefinition } from '../../model/stack/definition.ts';
import { validateServiceSpec } from '../../model/validation/service.ts';
import { isProjectPathName } from '../../model/volumes/directories.ts';
import { isMountSource, mountsOfVolume, withImpliedSettings } from '../../model/volumes/policy-rules.ts';

/** The sources of policies that a mount states. No client sends an origin for them. */
const isOfMount = (source: string): boolean => isMountSource(source) || isProjectPathName(source);

/** The definition with the deployed policies that its client could not read, and what now contradicts them. */
export function keepUnreadPolicies(
  definition: StackDefinition,
  deployed: readonly { readonly spec: ServiceSpec; readonly pendingDelete?: boolean }[],
): { readonly definition: StackDefinition; readonly problems: readonly string[] } {
  const { origins } = definition;
  const holders = deployed.filter(
    ({ spec, pendingDelete }) => spec.volumePolicies !== undefined && pendingDelete !== true,
  );
  if (origins === undefined || holders.length === 0) return { definition, problems: [] };
  const problems: string[] = [];
  const services = definition.services.map((spec) => {
    if (spec.volumePolicies !== undefined) return spec;
    const volumePolicies = (
      holders.find((one) => one.spec.name === spec.name)?.spec.volumePolicies ?? []
    ).filter(
      ({ source }) =>
        !isOfMount(source) &&
        origins[`volume/${source}`] === undefined &&
        mountsOfVolume(spec, source).length > 0,
    );
    if (volumePolicies.length === 0) return spec;
    const kept = validateServiceSpec(withImpliedSettings({ ...spec, volumePolicies }));
    if (!kept.ok) problems.push(`service ${spec.name}: ${kept.reason}`);
    return kept.ok ? kept.value : spec;
  });
  return { definition: { ...definition, services }, problems };
}
