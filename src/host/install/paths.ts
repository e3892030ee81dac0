/** Where swarmd's files are on a host, as installed by `swarmd install` and by the Debian package. */

export const UNIT_NAME = 'swarmd.service';
export const CONFIG_FILE = '/etc/swarmd/swarmd.yml';
export const DEFAULT_DATA_DIR = '/var/lib/swarmd';

/** The executable that `swarmd install` writes. */
export const INSTALLED_BINARY = '/usr/local/bin/swarmd';
/** The executable of the Debian package. */
export const PACKAGED_BINARY = '/usr/bin/swarmd';
/** A unit here is the administrator's and overrides the installed one. */
export const OVERRIDING_UNIT = `/etc/systemd/system/${UNIT_NAME}`;

/** Absolute paths of one kind of installation. */
export interface Layout {
  readonly binary: string;
  readonly unit: string;
  readonly manPage: string;
  readonly bash: string;
  readonly zsh: string;
  readonly fish: string;
}

export const installLayout: Layout = {
  binary: INSTALLED_BINARY,
  unit: `/usr/local/lib/systemd/system/${UNIT_NAME}`,
  manPage: '/usr/local/share/man/man1/swarmd.1',
  bash: '/usr/local/share/bash-completion/completions/swarmd',
  zsh: '/usr/local/share/zsh/site-functions/_swarmd',
  fish: '/usr/local/share/fish/vendor_completions.d/swarmd.fish',
};

export const packageLayout: Layout = {
  binary: PACKAGED_BINARY,
  unit: `/usr/lib/systemd/system/${UNIT_NAME}`,
  manPage: '/usr/share/man/man1/swarmd.1.gz',
  bash: '/usr/share/bash-completion/completions/swarmd',
  zsh: '/usr/share/zsh/vendor-completions/_swarmd',
  fish: '/usr/share/fish/vendor_completions.d/swarmd.fish',
};
