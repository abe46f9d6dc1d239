# -*- mode: ruby -*-
# `vagrant up` creates a cluster of virtual machines, and `vagrant destroy -f` removes it.
# See docs/howto/clusters/providers.md.
#
# inventories/lab.yaml and LAB_* configure the number and the addresses of the machines, as for `make lab`. The machines
# start in parallel, and the hook of the last one (k8sfromscratch/provisioning/providers/vagrant/hooks.py) deploys the cluster.
#
# docs/reference/lab.md lists the settings, such as LAB_WORKERS, LAB_DRIVER and LAB_BOX. Python reads and checks them.
# The configuration for the provider virtualbox is untested.

require "json"
require "shellwords"

# `kfs cluster` names its own Python.
python = ENV["KFS_PYTHON"] || File.expand_path(".venv/bin/python", __dir__)
unless ENV["KFS_PYTHON"]
  # Only one process creates the environment. The standard output belongs to Vagrant's command.
  File.open(File.expand_path("Makefile", __dir__)) do |lock|
    lock.flock(File::LOCK_EX)
    part = ".venv/has-provisioner"
    File.exist?(File.expand_path(part, __dir__)) || system("make", "--no-print-directory", part, chdir: __dir__, out: :err) ||
      abort("`make #{part}` failed with the error above. The Vagrantfile needs these Python packages.")
  end
end
output = IO.popen([python, "-m", "k8sfromscratch.provisioning.providers.vagrant.settings"], chdir: __dir__, &:read)
abort "Correct the error above. If a Python package is missing, run `make tools LAB_PROVIDER=vagrant`." unless $?.success?
spec = JSON.parse(output)

unless defined?(VagrantPlugins::ProviderLibvirt) || Vagrant::Util::Which.which("VBoxManage")
  abort "Vagrant has neither the plugin vagrant-libvirt nor VirtualBox. Run: sudo make tools LAB_PROVIDER=vagrant"
end

class ClusterError < Vagrant::Errors::VagrantError
  error_message("Correct the error above, and run `vagrant up` to continue.")
end

# Within a process, vagrant-libvirt creates the networks, the pool and the box's disk for one machine after the other.
# But two processes (`vagrant up master-1 & vagrant up worker-1`) would disturb each other. This lock lets only one
# process at a time start machines.
class Turn
  @mutex ||= Mutex.new
  @machines ||= 0

  class << self
    def take
      @mutex.synchronize do
        if @machines.zero?
          @file = File.open(Vagrant.user_data_path.join("kfs-up.lock"), "w")
          @file.flock(File::LOCK_EX)
        end
        @machines += 1
      end
    end

    def give
      @mutex.synchronize do
        next if @machines.zero?
        @machines -= 1
        @file.close if @machines.zero?
      end
    end
  end
end

# Identifies this process. The hooks deploy only once for each process, regardless of the number of machines.
ENV["KFS_VAGRANT_RUN"] ||= "#{Process.pid} #{Time.now.to_f}"
hook = lambda do |*words|
  system(python, "-m", "k8sfromscratch.provisioning.providers.vagrant.hooks", *words, chdir: __dir__) || raise(ClusterError)
end
has_hooks = ENV["KFS_VAGRANT_HOOKS"] != "off"
deploys = has_hooks && (ARGV & %w[up provision --provision]).any? && !ARGV.include?("--no-provision")

# The first machine checks the host for all, and builds the default box.
checking, is_usable = Mutex.new, nil
check = lambda do |vm|
  checking.synchronize do
    if is_usable.nil?
      is_usable = false
      is_usable = hook.call("check", vm.provider_name.to_s, vm.env.home_path.to_s)
    end
    raise ClusterError unless is_usable
  end
end

# Vagrant has searched for the box before the check built it, and would now try to download it.
find_box = lambda do |vm|
  checking.synchronize do
    current = vm.vagrantfile.machine(vm.name, vm.provider_name, vm.env.boxes, vm.data_dir, vm.env)
    %w[box config provider_config].each { |part| vm.public_send("#{part}=", current.public_send(part)) }
  end
end

Vagrant.configure("2") do |config|
  config.vm.box_check_update = false
  config.vm.boot_timeout = 600
  config.vm.graceful_halt_timeout = 300
  # Ubuntu's machines are configured in the same way. To detect the system, Vagrant would run about thirty commands over
  # SSH, which takes more than a minute without KVM.
  config.vm.guest = :debian
  config.vm.synced_folder ".", "/vagrant", disabled: true

  config.vm.provider :libvirt do |libvirt|
    libvirt.driver = spec["driver"]
    libvirt.cpu_mode = "maximum" if spec["driver"] == "qemu"
    # The plugin refuses `cpu_feature` in this mode.
    ["-cpu", spec["emulated_cpu"]].each { |word| libvirt.qemuargs value: word } if spec["driver"] == "qemu"
    libvirt.uri = spec["libvirt_uri"]
    libvirt.disk_driver cache: "writeback"
    libvirt.default_prefix = "#{spec["name"]}-"
    libvirt.graphics_type = "none"
    libvirt.video_type = "none"
    libvirt.management_network_name = "#{spec["name"]}-vagrant"
    libvirt.management_network_address = spec["management_cidr"]
  end

  config.vm.provider :virtualbox

  spec["machines"].each do |definition|
    name, ip = definition.values_at("name", "address")
    config.vm.define name, autostart: definition["is_wanted"] do |machine|
      machine.vm.hostname = name
      box = definition["earlier_box"] || spec
      machine.vm.box = box["box"]
      machine.vm.provider :libvirt do |libvirt|
        libvirt.cmd_line = box["kernel_options"] if box["kernel_options"]
        libvirt.kernel = box["kernel"] if box["kernel"]
        libvirt.initrd = box["initrd"] if box["initrd"]
      end
      %i[libvirt virtualbox].each do |hypervisor|
        machine.vm.provider(hypervisor) { |vm| vm.memory, vm.cpus = definition.values_at("memory_mb", "cpus") }
      end
      definition["extra_disks"].each do |serial, disk|
        machine.vm.provider :libvirt do |libvirt|
          libvirt.storage :file, size: "#{disk["size_gb"]}G", serial: serial, path: "#{spec["name"]}-#{name}.#{serial}.qcow2"
        end
      end
      machine.vm.network :private_network, ip: ip, netmask: spec["netmask"],
                         libvirt__network_name: "#{spec["name"]}-machines", libvirt__dhcp_enabled: false,
                         libvirt__forward_mode: "none"
      machine.trigger.after(:destroy) { |trigger| trigger.ruby { hook.call("gone", name) if has_hooks } }
      next unless definition["is_wanted"]

      machine.trigger.before :up, :reload, :resume do |trigger|
        trigger.ruby do |_env, vm|
          check.call(vm)
          find_box.call(vm) unless vm.box
          Turn.take
          hook.call("starting", name) if deploys
        end
      end
      machine.trigger.after :up, :reload, :resume do |trigger|
        trigger.ruby do |_env, vm|
          Turn.give
          next unless vm.state.id == :running
          hook.call("booted", name)
          vm.communicate.sudo("sh -c #{definition["start_script"].shellescape}")
          hook.call("started", name) if deploys
        end
      end
      machine.trigger.after :provision do |trigger|
        trigger.ruby { |_env, vm| hook.call("started", name) if deploys && vm.state.id == :running }
      end
    end
  end
end
