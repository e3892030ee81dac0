/** The top-level networks, volumes, secrets and configs of an export. Each is declared when a service first uses it. */
import { Buffer, isUtf8 } from 'node:buffer';
import { ENCRYPTED_OPTION } from '../../../model/defaults.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import type { ConfigSpec, Mount, NetworkSpec } from '../../../model/spec.ts';
import { splitVersion } from '../../plan/file-versions.ts';
import type { ExportedStack } from './running-stack.ts';
import { duration, type Keys, section, unless, without } from './values.ts';
import type { VolumePolicy } from '../../../model/volumes/policy.ts';
import { isMountSource, mountsOfVolume, withoutDirectoryNames } from '../../../model/volumes/policy-rules.ts';

/** One top-level section, which gives every distinct declaration a key of its own. */
class Section {
  readonly #stack: string;
  readonly #entries = new Map<string, Keys>();
  readonly #keys = new Map<string, string>();

  constructor(stack: string) {
    this.#stack = stack;
  }

  /** Declares an object of the stack, and returns its key. */
  own(name: string, settings: Keys): string {
    const prefix = `${this.#stack}_`;
    // Services that list no network join `default`, so only the stack's own default network may have that key.
    const wanted = name.startsWith(prefix) ? name.slice(prefix.length) : unless(name, 'default');
    return this.#declare(name, wanted, settings, (key) => `${prefix}${key}`);
  }

  external(name: string, settings: Keys = {}): string {
    return this.#declare(name, unless(name, 'default'), { external: true, ...settings }, (key) => key);
  }

  /** The section of the file; undefined if it is empty. */
  get keys(): Keys | undefined {
    return section(Object.fromEntries([...this.#entries].sort(([a], [b]) => (a < b ? -1 : 1))));
  }

  #declare(
    name: string,
    wanted: string | undefined,
    settings: Keys,
    impliedName: (key: string) => string,
  ): string {
    const identity = JSON.stringify([name, settings]);
    const known = this.#keys.get(identity);
    if (known !== undefined) return known;
    // Templates are not valid in keys, a leading dot would make a path, and `x-` an extension.
    const stem = (wanted ?? 'other').replace(/[^\w.-]+/g, '_').replace(/^(?=$|\.|x-)/, '_');
    let key = stem;
    for (let count = 2; this.#entries.has(key); count++) key = `${stem}_${count}`;
    this.#keys.set(identity, key);
    this.#entries.set(key, section({ name: unless(name, impliedName(key)), ...settings }) ?? {});
    return key;
  }
}

export class Declarations {
  readonly stack: string;
  readonly warnings = new Set<string>();
  readonly #networks: Section;
  readonly #volumes: Section;
  readonly #secrets: Section;
  readonly #configs: Section;
  readonly #ownNetworks: ReadonlyMap<string, NetworkSpec>;
  readonly #ownConfigs: ReadonlyMap<string, ConfigSpec>;
  readonly #inlineSecrets: ReadonlyMap<string, ConfigSpec>;
  /** The configs of the stack by their name without a version. */
  readonly #versions: ReadonlyMap<string, readonly ConfigSpec[]>;
  readonly #policies: readonly VolumePolicy[];
  readonly #mountPolicies = new Map<Mount, VolumePolicy>();
  readonly #configKeys = new Map<string, string>();
  /** For each config that is declared without its version, the name that the file gives it. */
  readonly unversioned = new Map<string, string>();

  constructor({ name, services, networks, configs, inlineSecrets = [] }: ExportedStack) {
    this.stack = name;
    this.#policies = services.flatMap(({ volumePolicies = [] }) => volumePolicies);
    for (const spec of services.map(withoutDirectoryNames))
      for (const policy of spec.volumePolicies?.filter(({ source }) => isMountSource(source)) ?? [])
        for (const mount of mountsOfVolume(spec, policy.source)) this.#mountPolicies.set(mount, policy);
    this.#networks = new Section(name);
    this.#volumes = new Section(name);
    this.#secrets = new Section(name);
    this.#configs = new Section(name);
    this.#ownNetworks = new Map(networks.map((spec) => [spec.name, spec]));
    this.#ownConfigs = new Map(configs.map((spec) => [spec.name, spec]));
    this.#inlineSecrets = new Map(inlineSecrets.map((spec) => [spec.name, spec]));
    this.#versions = Map.groupBy(configs, (spec) => splitVersion(spec.name).stem);
  }

  /** The key of a service of the stack. */
  service(name: string): string {
    return name.startsWith(`${this.stack}_`) ? name.slice(this.stack.length + 1) : name;
  }

  network(name: string): string {
    const spec = this.#ownNetworks.get(name);
    return spec === undefined || spec.defaultBridge
      ? this.#networks.external(name)
      : this.#networks.own(name, networkKeys(spec));
  }

  /** Whether the mount's labels and driver come from a declaration of the stack. */
  isOwnVolume({ source = '', volume }: Mount): boolean {
    return source !== '' && volume?.scope === undefined && volume?.labels?.[STACK_LABEL] === this.stack;
  }

  /** The policy of a bind or an anonymous volume. */
  mountPolicy(mount: Mount): Keys {
    return policyKeys(this.#mountPolicies.get(mount) ?? {});
  }

  volume(mount: Mount): string {
    const { source = '', volume = {} } = mount;
    const policy = policyKeys(Object.assign({}, ...this.#policies.filter((one) => one.source === source)));
    if (!this.isOwnVolume(mount)) return this.#volumes.external(source, policy);
    return this.#volumes.own(source, {
      driver: volume.driver,
      driver_opts: without(volume.driverOptions),
      labels: without(volume.labels, STACK_LABEL),
      ...policy,
    });
  }

  /** The secrets of a cluster cannot be read, so the file refers to those that exist. */
  secret(name: string): string {
    const spec = this.#inlineSecrets.get(name);
    return spec === undefined ? this.#secrets.external(name) : this.#secrets.own(name, payloadKeys(spec));
  }

  config(name: string): string {
    return this.#configKeys.getOrInsertComputed(name, () => this.#declareConfig(name));
  }

  #declareConfig(name: string): string {
    const spec = this.#ownConfigs.get(name);
    if (spec === undefined) return this.#configs.external(name);
    // Deploying finds the version that has this content.
    const stem = splitVersion(name).stem;
    const isSoleVersion = stem.startsWith(`${this.stack}_`) && this.#versions.get(stem)?.length === 1;
    if (isSoleVersion) this.unversioned.set(name, stem);
    return this.#configs.own(isSoleVersion ? stem : name, payloadKeys(spec));
  }

  /** The top-level sections. */
  get sections(): Keys {
    const { default: fallback, ...networks } = this.#networks.keys ?? {};
    return {
      networks: section({ default: section((fallback ?? {}) as Keys), ...networks }),
      volumes: this.#volumes.keys,
      secrets: this.#secrets.keys,
      configs: this.#configs.keys,
    };
  }
}

function policyKeys({ backup, noBackup, copies, capture, singleWriter }: Partial<VolumePolicy>): Keys {
  const { to, schedule, timeZone, keep, exclude } = backup ?? {};
  const failover = copies?.failover && {
    after: duration(copies.failover.afterMs),
    max_loss: duration(copies.failover.maxLossMs),
  };
  return {
    'x-backup': backup
      ? (section({ to, schedule, time_zone: timeZone, keep, exclude }) ?? true)
      : noBackup && false,
    'x-copies': copies && section({ count: copies.count, every: duration(copies.everyMs), failover }),
    'x-capture': capture && { mode: capture.mode, max_pause: duration(capture.maxPauseMs) },
    'x-single-writer': singleWriter,
  };
}

function payloadKeys({ data, templating, labels }: ConfigSpec): Keys {
  const content = Buffer.from(data, 'base64');
  return {
    ...(isUtf8(content) ? { content: content.toString('utf8') } : { 'x-base64': data }),
    template_driver: templating,
    labels: without(labels, STACK_LABEL),
  };
}

function networkKeys(spec: NetworkSpec): Keys {
  const { driver, subnet, gateway, ipRange, subnet6 } = spec;
  const ranges = [section({ subnet, gateway, ip_range: ipRange }), section({ subnet: subnet6 })];
  const config = ranges.filter((range) => range !== undefined);
  return {
    driver: driver === 'null' ? 'none' : unless(driver, 'overlay'),
    driver_opts: section({
      ...(spec.encrypted === true ? { [ENCRYPTED_OPTION]: '' } : {}),
      ...spec.driverOptions,
    }),
    internal: spec.internal || undefined,
    attachable: spec.attachable || undefined,
    enable_ipv6: spec.ipv6,
    'x-subnet-size': spec.subnetSize,
    ipam: config.length === 0 ? undefined : { config },
    labels: without(spec.labels, STACK_LABEL),
  };
}
