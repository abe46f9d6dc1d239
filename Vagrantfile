# -*- mode: ruby -*-
# `vagrant up` creates a cluster of virtual machines, and `vagrant destroy -f` removes it.
# See docs/howto/clusters/vm.md.
#
# inventories/lab.yaml and LAB_* configure the number and the addresses of the machines, as for `make lab`. The machines
# start in parallel, and the hook of the last one (k8sfromscratch/lab/providers/vagrant/hooks.py) deploys the cluster.
#
#   LAB_MASTERS, LAB_WORKERS   1, 2
#   LAB_DRIVER                 kvm (default), or qemu on hosts without KVM
#   LAB_BOX                    debian/bookworm64 (default); `make box` builds another box and prints its name
#   LAB_MEMORY_MB, LAB_CPUS    2048, 2
#
# The configuration for the provider virtualbox is untested.

require "ipaddr"
require "yaml"

file = File.expand_path("inventories/lab.yaml", __dir__)
spec = { "name" => "kfs", "masters" => 1, "workers" => 2, "machine_cidr" => "10.89.0.0/24", "memory_mb" => 2048, "cpus" => 2 }
spec.merge!(YAML.safe_load(File.read(file)) || {})
spec.each_key { |field| spec[field] = ENV.fetch("LAB_#{field.upcase}", spec[field]) }

driver = ENV.fetch("LAB_DRIVER", "kvm")
abort "LAB_DRIVER: #{driver.inspect} is neither kvm nor qemu" unless %w[kvm qemu].include?(driver)
count = lambda do |field, range|
  number = Integer(spec[field].to_s, exception: false)
  abort "LAB_#{field.upcase}: #{spec[field].inspect} is not a number from #{range.min} to #{range.max}" unless number && range.cover?(number)
  number
end

memory_mb = count.call("memory_mb", 512..1048576)
cpus = count.call("cpus", 1..64)
begin
  network = IPAddr.new(spec["machine_cidr"])
rescue IPAddr::Error
  abort "LAB_MACHINE_CIDR: #{spec["machine_cidr"].inspect} is not a range of addresses"
end
address = ->(place) { IPAddr.new(network.to_i + place, Socket::AF_INET).to_s }
machines = {}
(1..count.call("masters", 1..9)).each { |n| machines["master-#{n}"] = address.call(10 + n) }
(1..count.call("workers", 0..90)).each { |n| machines["worker-#{n}"] = address.call(100 + n) }

class ClusterError < Vagrant::Errors::VagrantError
  error_message("The deployment failed with the error above. Run `vagrant up` to continue.")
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
one_at_a_time = Mutex.new
python = File.expand_path(".venv/bin/python", __dir__)
hook = lambda do |event, name|
  Turn.take if event == "starting"
  Turn.give if event == "started"
  next if ENV["KFS_VAGRANT_HOOKS"] == "off"
  one_at_a_time.synchronize do
    unless File.exist?(python)
      system("make", "--no-print-directory", "venv", chdir: __dir__) || raise(ClusterError)
    end
  end
  system(python, "-m", "k8sfromscratch.lab.providers.vagrant.hooks", event, name, chdir: __dir__) || raise(ClusterError)
end

Vagrant.configure("2") do |config|
  config.vm.box = ENV.fetch("LAB_BOX", "debian/bookworm64")
  config.vm.box_check_update = false
  config.vm.boot_timeout = 600
  config.vm.graceful_halt_timeout = 300
  # Ubuntu's machines are configured in the same way. To detect the system, Vagrant would run about thirty commands over
  # SSH, which takes more than a minute without KVM.
  config.vm.guest = :debian
  config.vm.synced_folder ".", "/vagrant", disabled: true

  config.vm.provider :libvirt do |libvirt|
    libvirt.driver = driver
    libvirt.cpu_mode = "maximum" if driver == "qemu"
    libvirt.memory = memory_mb
    libvirt.cpus = cpus
    libvirt.default_prefix = "#{spec["name"]}-"
    libvirt.graphics_type = "none"
    libvirt.video_type = "none"
    libvirt.management_network_name = "#{spec["name"]}-vagrant"
    libvirt.management_network_address = ENV.fetch("LAB_MANAGEMENT_CIDR", "192.168.121.0/24")
  end

  config.vm.provider :virtualbox do |virtualbox|
    virtualbox.memory = memory_mb
    virtualbox.cpus = cpus
  end

  machines.each do |name, ip|
    config.vm.define name do |machine|
      machine.vm.hostname = name
      # On a busy host, masters get eight times as much processor time, so that leases are renewed. The usual weight is 100
      # with cgroup v2, and 1024 with v1.
      weight = File.exist?("/sys/fs/cgroup/cgroup.controllers") ? 100 : 1024
      machine.vm.provider(:libvirt) { |libvirt| libvirt.shares = 8 * weight } if name.start_with?("master")
      machine.vm.network :private_network, ip: ip, netmask: network.inspect[%r{/([\d.]+)>}, 1],
                         libvirt__network_name: "#{spec["name"]}-machines", libvirt__dhcp_enabled: false,
                         libvirt__forward_mode: "none"
      { before: [:up, "starting"], after: [:up, "started"] }.each do |place, (action, event)|
        machine.trigger.public_send(place, action) { |trigger| trigger.ruby { hook.call(event, name) } }
      end
      machine.trigger.after(:destroy) { |trigger| trigger.ruby { hook.call("gone", name) } }
    end
  end
end
