default-route of Multus:
  Group: group default
  Routes:
    "4":
    - default via 10.244.1.1 dev eth0 table 67108864 proto 79 metric 2 mtu 1450
    - default via 10.244.1.1 dev eth0 table 67108864 proto 79 metric 90000 mtu 1450
    - 10.88.0.0/24 via 10.244.1.1 dev eth0 table 67108888 proto 79 metric 90000 mtu
      1450
    - 10.88.0.11 dev lan table 33644432 proto 80 scope link metric 1048575
    - 10.88.0.235 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.236/30 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.240/30 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.244/31 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.11 via 10.244.1.1 dev eth0 proto 80 metric 1048575 mtu 1450
    - default via 10.244.1.1 dev eth0 table 536870911 metric 2097202 mtu 1450
    "6":
    - default via fd00::af4:101 dev eth0 table 67108864 proto 79 metric 2 mtu 1450
    - default via fd00::af4:101 dev eth0 table 67108864 proto 79 metric 90000 mtu
      1450
    - fd00::a58:0/120 via fd00::af4:101 dev eth0 table 67108984 proto 79 metric 90000
      mtu 1450
    - fd00::a58:b dev lan table 33644432 proto 80 metric 1048575
    - fd00::a58:eb via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu 1450
    - fd00::a58:ec/126 via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu
      1450
    - fd00::a58:f0/126 via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu
      1450
    - fd00::a58:f4/127 via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu
      1450
    - fd00::a58:b via fd00::af4:101 dev eth0 proto 80 metric 1048575 mtu 1450
    - default via fd00::af4:101 dev eth0 table 536870911 metric 2097202 mtu 1450
  Rules:
    "4":
    - 32765 from 10.244.1.5 lookup main suppress_prefixlength 24 proto 112
    - 32765 from 10.244.1.5 lookup 67108888 proto 112
    - 32765 from 10.244.1.5 lookup main suppress_prefixlength 0 proto 112
    - 32765 from 10.244.1.5 lookup 67108864 proto 112
    - 32765 from 10.244.1.5 goto 32766 proto 113
    - 32765 from 10.88.0.50 lookup 33644432 proto 114
    - 32765 not from 10.88.0.50 lookup 134307728 proto 115
    - 32765 from all lookup main suppress_prefixlength 0 proto 119
    - 32765 from all to 10.96.0.0/16 lookup 536870911 proto 119
    - 32765 from all to 10.244.0.0/16 lookup 536870911 proto 119
    "6":
    - 32765 from fd00::af4:105 lookup main suppress_prefixlength 120 proto 112
    - 32765 from fd00::af4:105 lookup 67108984 proto 112
    - 32765 from fd00::af4:105 lookup main suppress_prefixlength 0 proto 112
    - 32765 from fd00::af4:105 lookup 67108864 proto 112
    - 32765 from fd00::af4:105 goto 32766 proto 113
    - 32765 from fd00::a58:32 lookup 33644432 proto 114
    - 32765 not from fd00::a58:32 lookup 134307728 proto 115
    - 32765 from all lookup main suppress_prefixlength 0 proto 119
    - 32765 from all to fd00::a60:0/112 lookup 536870911 proto 119
    - 32765 from all to fd00::af4:0/112 lookup 536870911 proto 119
policy routing:
  Group: group 79
  Routes:
    "4":
    - 10.88.0.0/24 via 10.244.1.1 dev eth0 table 67108888 proto 79 metric 90000 mtu
      1450
    - 10.88.0.11 dev lan table 33644432 proto 80 scope link metric 1048575
    - 10.88.0.240 via 10.244.1.1 dev eth0 table 16867216 proto 81 metric 90000 mtu
      1450
    - 10.88.0.235 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.236/30 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.240/30 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.244/31 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - default via 10.88.0.1 dev lan table 1138576
    - 10.88.0.0/24 dev lan table 1138576 scope link src 10.88.0.50
    - 10.88.0.11 via 10.244.1.1 dev eth0 proto 80 metric 1048575 mtu 1450
    "6":
    - fd00::a58:0/120 via fd00::af4:101 dev eth0 table 67108984 proto 79 metric 90000
      mtu 1450
    - fd00::a58:b dev lan table 33644432 proto 80 metric 1048575
    - fd00::a58:eb via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu 1450
    - fd00::a58:ec/126 via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu
      1450
    - fd00::a58:f0/126 via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu
      1450
    - fd00::a58:f4/127 via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu
      1450
    - fd00::a58:0/120 dev lan table 1138576 metric 1024
    - default via fd00::a58:1 dev lan table 1138576 metric 1024
    - fd00::a58:f0 via fd00::af4:101 dev eth0 table 16867216 proto 81 metric 90000
      mtu 1450
    - fd00::a58:b via fd00::af4:101 dev eth0 proto 80 metric 1048575 mtu 1450
  Rules:
    "4":
    - 32765 from 10.88.0.50 lookup main suppress_ifgroup default proto 108
    - 32765 from all oif lan lookup main suppress_ifgroup default proto 108
    - 32765 from 10.88.0.0/24 iif lo lookup main suppress_ifgroup default proto 108
    - 32765 from 10.88.0.0/24 iif lo lookup 1138576 proto 109
    - 32765 from 10.88.0.50 lookup 1138576 proto 110
    - 32765 from all oif lan lookup 1138576 proto 111
    - 32765 from 10.244.1.5 lookup 16867216 proto 112
    - 32765 from 10.244.1.5 lookup main suppress_prefixlength 24 proto 112
    - 32765 from 10.244.1.5 lookup 67108888 proto 112
    - 32765 from 10.244.1.5 goto 32766 proto 113
    - 32765 from 10.88.0.50 lookup 33644432 proto 114
    - 32765 not from 10.88.0.50 lookup 134307728 proto 115
    - 32765 from 10.88.0.50 lookup main suppress_prefixlength 0 proto 122
    - 32765 from all lookup 16867216 proto 123
    "6":
    - 32765 from fd00::a58:32 lookup main suppress_ifgroup default proto 108
    - 32765 from all oif lan lookup main suppress_ifgroup default proto 108
    - 32765 from fd00::a58:0/120 iif lo lookup main suppress_ifgroup default proto
      108
    - 32765 from fd00::a58:0/120 iif lo lookup 1138576 proto 109
    - 32765 from fd00::a58:32 lookup 1138576 proto 110
    - 32765 from all oif lan lookup 1138576 proto 111
    - 32765 from fd00::af4:105 lookup 16867216 proto 112
    - 32765 from fd00::af4:105 lookup main suppress_prefixlength 120 proto 112
    - 32765 from fd00::af4:105 lookup 67108984 proto 112
    - 32765 from fd00::af4:105 goto 32766 proto 113
    - 32765 from fd00::a58:32 lookup 33644432 proto 114
    - 32765 not from fd00::a58:32 lookup 134307728 proto 115
    - 32765 from fd00::a58:32 lookup main suppress_prefixlength 0 proto 122
    - 32765 from all lookup 16867216 proto 123
preferred route:
  Group: group default
  Routes:
    "4":
    - default via 10.88.0.1 dev lan table 1048576
    - 10.88.0.0/24 via 10.244.1.1 dev eth0 table 67108888 proto 79 metric 90000 mtu
      1450
    - 10.88.0.11 dev lan table 33644432 proto 80 scope link metric 1048575
    - 10.88.0.240 via 10.244.1.1 dev eth0 table 16867216 proto 81 metric 90000 mtu
      1450
    - 10.88.0.235 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.236/30 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.240/30 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.244/31 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.11 via 10.244.1.1 dev eth0 proto 80 metric 1048575 mtu 1450
    "6":
    - default via fd00::a58:1 dev lan table 1048576 metric 1024
    - fd00::a58:0/120 via fd00::af4:101 dev eth0 table 67108984 proto 79 metric 90000
      mtu 1450
    - fd00::a58:b dev lan table 33644432 proto 80 metric 1048575
    - fd00::a58:eb via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu 1450
    - fd00::a58:ec/126 via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu
      1450
    - fd00::a58:f0/126 via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu
      1450
    - fd00::a58:f4/127 via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu
      1450
    - fd00::a58:f0 via fd00::af4:101 dev eth0 table 16867216 proto 81 metric 90000
      mtu 1450
    - fd00::a58:b via fd00::af4:101 dev eth0 proto 80 metric 1048575 mtu 1450
  Rules:
    "4":
    - 32765 from 10.244.1.5 lookup 16867216 proto 112
    - 32765 from 10.244.1.5 lookup main suppress_prefixlength 24 proto 112
    - 32765 from 10.244.1.5 lookup 67108888 proto 112
    - 32765 from 10.244.1.5 goto 32766 proto 113
    - 32765 from 10.88.0.50 lookup 33644432 proto 114
    - 32765 not from 10.88.0.50 lookup 134307728 proto 115
    - 32765 from 10.88.0.50 lookup main suppress_prefixlength 0 proto 122
    - 32765 from all lookup 16867216 proto 123
    - 32765 from all to 10.88.0.0/24 lookup main proto 117
    - 32765 from all to 10.96.0.0/16 lookup main proto 117
    - 32765 from all to 10.244.0.0/20 lookup main proto 117
    - 32765 from all lookup main suppress_prefixlength 0 proto 117
    - 32765 from all lookup 1048576 proto 118
    "6":
    - 32765 from fd00::af4:105 lookup 16867216 proto 112
    - 32765 from fd00::af4:105 lookup main suppress_prefixlength 120 proto 112
    - 32765 from fd00::af4:105 lookup 67108984 proto 112
    - 32765 from fd00::af4:105 goto 32766 proto 113
    - 32765 from fd00::a58:32 lookup 33644432 proto 114
    - 32765 not from fd00::a58:32 lookup 134307728 proto 115
    - 32765 from fd00::a58:32 lookup main suppress_prefixlength 0 proto 122
    - 32765 from all lookup 16867216 proto 123
    - 32765 from all to fd00::a58:0/120 lookup main proto 117
    - 32765 from all to fd00::a60:0/112 lookup main proto 117
    - 32765 from all to fd00::af4:0/116 lookup main proto 117
    - 32765 from all lookup main suppress_prefixlength 0 proto 117
    - 32765 from all lookup 1048576 proto 118
preferred route with a lease:
  Group: group 79
  Routes:
    "4":
    - default via 10.88.0.1 dev lan table 1048576 proto dhcp metric 1005
    - 10.88.0.0/24 via 10.244.1.1 dev eth0 table 67108888 proto 79 metric 90000 mtu
      1450
    - 10.88.0.11 dev lan table 33644432 proto 80 scope link metric 1048575
    - 10.88.0.240 via 10.244.1.1 dev eth0 table 16867216 proto 81 metric 90000 mtu
      1450
    - default via 10.88.0.1 dev lan table 268525456 onlink
    - 10.88.0.235 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.236/30 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.240/30 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.244/31 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.11 via 10.244.1.1 dev eth0 proto 80 metric 1048575 mtu 1450
  Rules:
    "4":
    - 32765 from 10.244.1.5 lookup 16867216 proto 112
    - 32765 from 10.244.1.5 lookup main suppress_prefixlength 24 proto 112
    - 32765 from 10.244.1.5 lookup 67108888 proto 112
    - 32765 from 10.244.1.5 goto 32766 proto 113
    - 32765 from 10.88.0.50 lookup 33644432 proto 114
    - 32765 not from 10.88.0.50 lookup 134307728 proto 115
    - 32765 from 10.88.0.50 lookup main suppress_prefixlength 0 proto 122
    - 32765 from all lookup 16867216 proto 123
    - 32765 from all to 10.88.0.0/24 lookup main proto 117
    - 32765 from all to 10.96.0.0/16 lookup main proto 117
    - 32765 from all to 10.244.0.0/20 lookup main proto 117
    - 32765 from all lookup main suppress_prefixlength 0 proto 117
    - 32765 from all lookup 1048576 proto 118
    - 32765 from 10.88.0.50 lookup main suppress_prefixlength 0 proto 120
    - 32765 from 10.88.0.50 lookup main suppress_ifgroup default proto 120
    - 32765 from 10.88.0.50 lookup 268525456 proto 120
sbr:
  Group: group default
  Routes:
    "4":
    - default via 10.88.0.1 dev lan table 542630912
    - 10.88.0.0/24 dev lan table 542630912 scope link src 10.88.0.50
    - 10.88.0.11 dev lan table 33644432 proto 80 scope link metric 1048575
    - 10.88.0.235 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.236/30 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.240/30 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.244/31 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.11 via 10.244.1.1 dev eth0 proto 80 metric 1048575 mtu 1450
    "6":
    - fd00::a58:0/120 dev lan table 542630912 metric 256
    - default via fd00::a58:1 dev lan table 542630912 metric 1024
    - fd00::a58:b dev lan table 33644432 proto 80 metric 1048575
    - fd00::a58:eb via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu 1450
    - fd00::a58:ec/126 via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu
      1450
    - fd00::a58:f0/126 via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu
      1450
    - fd00::a58:f4/127 via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu
      1450
    - fd00::a58:b via fd00::af4:101 dev eth0 proto 80 metric 1048575 mtu 1450
  Rules:
    "4":
    - 32765 from 10.88.0.50 lookup 542630912 proto 110
    - 32765 from all oif lan lookup 542630912 proto 111
    - 32765 from 10.244.1.5 goto 32766 proto 113
    - 32765 from 10.88.0.50 lookup 33644432 proto 114
    - 32765 not from 10.88.0.50 lookup 134307728 proto 115
    "6":
    - 32765 from fd00::a58:32 lookup 542630912 proto 110
    - 32765 from all oif lan lookup 542630912 proto 111
    - 32765 from fd00::af4:105 goto 32766 proto 113
    - 32765 from fd00::a58:32 lookup 33644432 proto 114
    - 32765 not from fd00::a58:32 lookup 134307728 proto 115
subnet only:
  Group: group default
  Routes:
    "4":
    - 10.88.0.0/24 via 10.244.1.1 dev eth0 table 67108888 proto 79 metric 90000 mtu
      1450
    - 10.88.0.11 dev lan table 33644432 proto 80 scope link metric 1048575
    - 10.88.0.240 via 10.244.1.1 dev eth0 table 16867216 proto 81 metric 90000 mtu
      1450
    - 10.88.0.235 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.236/30 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.240/30 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.244/31 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.11 via 10.244.1.1 dev eth0 proto 80 metric 1048575 mtu 1450
    "6":
    - fd00::a58:0/120 via fd00::af4:101 dev eth0 table 67108984 proto 79 metric 90000
      mtu 1450
    - fd00::a58:b dev lan table 33644432 proto 80 metric 1048575
    - fd00::a58:eb via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu 1450
    - fd00::a58:ec/126 via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu
      1450
    - fd00::a58:f0/126 via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu
      1450
    - fd00::a58:f4/127 via fd00::af4:101 dev eth0 table 134307728 metric 1024 mtu
      1450
    - fd00::a58:f0 via fd00::af4:101 dev eth0 table 16867216 proto 81 metric 90000
      mtu 1450
    - fd00::a58:b via fd00::af4:101 dev eth0 proto 80 metric 1048575 mtu 1450
  Rules:
    "4":
    - 32765 from 10.244.1.5 lookup 16867216 proto 112
    - 32765 from 10.244.1.5 lookup main suppress_prefixlength 24 proto 112
    - 32765 from 10.244.1.5 lookup 67108888 proto 112
    - 32765 from 10.244.1.5 goto 32766 proto 113
    - 32765 from 10.88.0.50 lookup 33644432 proto 114
    - 32765 not from 10.88.0.50 lookup 134307728 proto 115
    - 32765 from 10.88.0.50 lookup main suppress_prefixlength 0 proto 122
    - 32765 from all lookup 16867216 proto 123
    "6":
    - 32765 from fd00::af4:105 lookup 16867216 proto 112
    - 32765 from fd00::af4:105 lookup main suppress_prefixlength 120 proto 112
    - 32765 from fd00::af4:105 lookup 67108984 proto 112
    - 32765 from fd00::af4:105 goto 32766 proto 113
    - 32765 from fd00::a58:32 lookup 33644432 proto 114
    - 32765 not from fd00::a58:32 lookup 134307728 proto 115
    - 32765 from fd00::a58:32 lookup main suppress_prefixlength 0 proto 122
    - 32765 from all lookup 16867216 proto 123
subnet only with a lease:
  Group: group 79
  Routes:
    "4":
    - 10.88.0.0/24 via 10.244.1.1 dev eth0 table 67108888 proto 79 metric 90000 mtu
      1450
    - 10.88.0.11 dev lan table 33644432 proto 80 scope link metric 1048575
    - 10.88.0.240 via 10.244.1.1 dev eth0 table 16867216 proto 81 metric 90000 mtu
      1450
    - default via 10.88.0.1 dev lan table 268525456 onlink
    - 10.88.0.235 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.236/30 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.240/30 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.244/31 via 10.244.1.1 dev eth0 table 134307728 mtu 1450
    - 10.88.0.11 via 10.244.1.1 dev eth0 proto 80 metric 1048575 mtu 1450
  Rules:
    "4":
    - 32765 from 10.244.1.5 lookup 16867216 proto 112
    - 32765 from 10.244.1.5 lookup main suppress_prefixlength 24 proto 112
    - 32765 from 10.244.1.5 lookup 67108888 proto 112
    - 32765 from 10.244.1.5 goto 32766 proto 113
    - 32765 from 10.88.0.50 lookup 33644432 proto 114
    - 32765 from 10.88.0.0/24 iif lo lookup main suppress_prefixlength 0 proto 121
    - 32765 from 10.88.0.0/24 iif lo lookup main suppress_ifgroup default proto 121
    - 32765 from 10.88.0.0/24 iif lo lookup 268525456 proto 121
    - 32765 not from 10.88.0.50 lookup 134307728 proto 115
    - 32765 from 10.88.0.50 lookup main suppress_prefixlength 0 proto 116
    - 32765 from 10.88.0.50 lookup main suppress_ifgroup default proto 116
    - 32765 from 10.88.0.50 lookup 268525456 proto 116
    - 32765 from 10.88.0.50 lookup main suppress_prefixlength 0 proto 122
    - 32765 from all lookup 16867216 proto 123
